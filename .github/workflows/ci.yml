name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 3 * * *" # nightly, for make check-release

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # The tests need the packages of Debian 12, such as RabbitMQ 3.10. They also create namespaces
    # and cgroups, and need an init process that reaps orphans.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade test builds an earlier release
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - name: Prepare the container
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update
          apt-get install -y --no-install-recommends python3-pip python3-gevent
          # Debian 12 has no package of Dramatiq.
          /usr/bin/python3 -m pip install --break-system-packages 'dramatiq==2.2.*'
          /usr/bin/python3 -m pip install --break-system-packages --no-deps django-dramatiq
          /usr/bin/python3 -m pip install --break-system-packages --target /opt/dramatiq-1 'dramatiq==1.17.*'
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/run
      - name: Compare with Dramatiq 1.17
        run: PYTHONPATH=/opt/dramatiq-1 go -C test test ./differential -count=1 -run TestDramatiq
      - if: ${{ !cancelled() && (github.event_name == 'schedule' || startsWith(github.ref, 'refs/tags/v')) }}
        run: make -k check-release

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26"
      - run: make demo
      - name: Run the README's first task
        run: scripts/first-task.sh

  compose:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    defaults:
      run:
        shell: bash
        working-directory: test/e2e/testdata/docker
    env:
      MAGNE_REPOSITORY: ${{ github.server_url }}/${{ github.repository }}
      MAGNE_REF: ${{ github.sha }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Prepare the application
        run: |
          cp -R "$GITHUB_WORKSPACE/deploy/docker/." .
          echo uvicorn >requirements.txt
          echo "BROKER_PASSWORD=$(openssl rand -hex 16)" >.env
          mkdir magne-data # the build fails if this or .env reaches the image
      - run: docker compose up --build --wait
      - name: Send a job through the web container
        run: curl --fail --retry 10 --retry-all-errors --max-time 30 http://127.0.0.1:8000/ | grep sales.csv
      - run: docker compose exec -T worker magne-actors status
      - if: ${{ failure() }}
        run: docker compose logs

  release:
    if: startsWith(github.ref, 'refs/tags/v')
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26"
          cache: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: make release VERSION="${GITHUB_REF_NAME#v}"
      - name: Create a draft release with the packages
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." dist/*
        env:
          GH_TOKEN: ${{ github.token }}
