#!/usr/bin/env bash
# Runs linters and type checkers on all Python and JavaScript in the repository: Debian's flake8 and
# mypy, and the versions of eslint and tsc that tools/node pins. The SDKs are checked strictly. On
# other systems, set PYTHON to an interpreter that has flake8 and mypy. It also checks the formatting,
# and runs phpcs on the PHP example and shellcheck on the shell scripts of the tooling.
set -euo pipefail
cd "$(dirname "$0")/.."
unset PYTHONPATH # results must not depend on other installed packages

python=${PYTHON:-/usr/bin/python3}
"$python" -c "import flake8, mypy" 2>/dev/null || scripts/install-deps.sh --lint
command -v phpcs >/dev/null || scripts/install-deps.sh --lint
command -v shellcheck >/dev/null || scripts/install-deps.sh --lint
scripts/install-node-tools.sh
node=tools/node

export MYPYPATH=sdk/python
files() { git ls-files --cached --others --exclude-standard -z -- "$@"; }
types() { xargs -0 "$python" -m mypy --no-error-summary "$@"; }
templates=cmd/magne-actors/internal/setupcmd/apps # the templates of `init`, which belong to no package

status=0
scripts/format-scripts.sh --check || status=1
files '*.py' | xargs -0 "$python" -m flake8 --config tools/flake8.ini || status=1
files 'sdk/python/magne_actors/*.py' "$templates/*.py" | types --config-file sdk/python/pyproject.toml --cache-dir .build/mypy/strict || status=1
files '*.py' ":!$templates" | types --explicit-package-bases --ignore-missing-imports --cache-dir .build/mypy/rest || status=1
files '*.js' '*.mjs' | xargs -0 $node/node_modules/.bin/eslint --config $node/eslint.config.js || status=1
files '*.php' | xargs -0 phpcs --standard=PSR12 || status=1
# SC2317 takes the functions that a trap calls for unreachable.
files 'scripts/*.sh' 'test/machine/*.sh' | xargs -0 shellcheck --exclude=SC2317 || status=1
for project in "$node"/tsconfig*.json; do
	$node/node_modules/.bin/tsc --project "$project" || status=1
done
exit $status
