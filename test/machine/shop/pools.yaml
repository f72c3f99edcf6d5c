# The trial puts these pools in place of those in the package's /etc/magne-actors/magne.yaml.
pools:
  work:
    mode: process
    workers: 1
    process: {command: [.venv/bin/python, -m, magne_actors, "tasks:worker"], cwd: /srv/shop/current}
  node:
    mode: process
    workers: 1
    process: {command: [node, worker.js], cwd: /srv/shop/current}
  once:
    mode: oneshot
    process: {command: [bash, oneshot.sh], cwd: /srv/shop/current}
  limited:
    mode: oneshot
    process: {command: [bash, oneshot.sh], cwd: /srv/shop/current, cgroup: {memory_max: 32MiB}}
