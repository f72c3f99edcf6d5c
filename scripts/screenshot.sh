#!/usr/bin/env bash
# Pictures each view of the page, with made-up figures, into .build/screenshots: light, dark
# and on a phone. The first becomes docs/page.png, which the README shows. The type is Inter
# where that is installed (Debian: fonts-inter).
set -euo pipefail
cd "$(dirname "$0")/.."

out=$PWD/.build/screenshots
mkdir -p "$out"
# With CI=true a browser that is missing is an error.
CI=true go test -vet=off -count=1 ./cmd/magne-actors/internal/runcmd/web -run TestScreenshots -screenshots "$out"
cp "$out/pools.png" docs/page.png
echo "wrote docs/page.png and $out"
