#!/usr/bin/env bash
# Installs the npm packages that tools/node pins. Quick and silent when they are there.
set -euo pipefail
cd "$(dirname "$0")/.."

command -v npm >/dev/null || scripts/install-deps.sh
node=tools/node
if ! cmp -s $node/package-lock.json $node/node_modules/.installed; then
	npm ci --prefix $node --no-audit --no-fund --ignore-scripts
	cp $node/package-lock.json $node/node_modules/.installed
fi
