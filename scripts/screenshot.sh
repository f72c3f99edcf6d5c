#!/usr/bin/env bash
# Takes screenshots of each view of the web UI, with made-up data, into .build/screenshots: light,
# dark and at phone size. The first becomes docs/page.png, which the README shows. The font is Inter
# if it is installed (Debian: fonts-inter).
set -euo pipefail
cd "$(dirname "$0")/.."

out=$PWD/.build/screenshots
mkdir -p "$out"
# With CI=true a browser that is missing is an error.
CI=true go test -vet=off -count=1 ./internal/server/web -run TestScreenshots -screenshots "$out"
cp "$out/pools.png" docs/page.png
echo "wrote docs/page.png and $out"
