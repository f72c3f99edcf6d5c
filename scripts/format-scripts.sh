#!/usr/bin/env bash
# Formats all Python with ruff, and all JavaScript and TypeScript with prettier. With --check, it only
# reports the files that would change. It installs the versions that tools/conda/format.txt and
# tools/node pin. Without micromamba, set RUFF to the path of that version of ruff.
set -euo pipefail
cd "$(dirname "$0")/.."

case "${1:-}" in
"") ruff_flags=(--quiet) prettier_flags=(--write) ;;
--check) ruff_flags=(--quiet --check) prettier_flags=(--check) ;;
*)
	echo "usage: $0 [--check]" >&2
	exit 2
	;;
esac

[ -n "${RUFF:-}" ] || scripts/install-deps.sh --format
ruff=${RUFF:-${XDG_CACHE_HOME:-$HOME/.cache}/magne-actors/format/bin/ruff}
scripts/install-node-tools.sh

files() { git ls-files --cached --others --exclude-standard -z -- "$@"; }

status=0
files '*.py' | xargs -0 "$ruff" format --no-cache "${ruff_flags[@]}" || status=1
files '*.js' '*.cjs' '*.mjs' '*.ts' | xargs -0 tools/node/node_modules/.bin/prettier --cache --log-level warn "${prettier_flags[@]}" --cache-location .build/prettier.json || status=1
if [ $status != 0 ] && [ $# != 0 ]; then
	echo "run \`make fmt\` to format these files" >&2
fi
exit $status
