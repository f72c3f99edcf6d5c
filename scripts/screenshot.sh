#!/usr/bin/env bash
# Takes screenshots of the web UI. docs/page.png, which the README shows, has real jobs and a sample history,
# and needs pngquant and python3. The pictures in .build/screenshots show each view with made-up
# data: light, dark and at phone size. The font is Inter if it is installed (Debian: fonts-inter).
set -euo pipefail
cd "$(dirname "$0")/.."

out=$PWD/.build/screenshots
mkdir -p "$out"
export CI=true # a missing browser is then an error
go test -vet=off -count=1 ./internal/program/web -run TestScreenshots -screenshots "$out"
go -C test test -vet=off -count=1 ./e2e -run TestPageScreenshot -screenshot "$PWD/docs/page.png"
echo "wrote docs/page.png and $out"
