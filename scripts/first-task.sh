#!/usr/bin/env bash
# Installs from this clone, runs the README's tasks.py, and prints the time of a send. Unlike newcomer.sh,
# it needs no Linux tools, so the workflow runs it on macOS and on arm64.
set -euo pipefail
cd "$(dirname "$0")/.."
top=$(mktemp -d)
running=
trap 'if [ -n "$running" ]; then kill "$running" || true; wait; fi; rm -rf "$top"' EXIT

python3 -m venv "$top/venv"
export PATH=$top/venv/bin:$PATH
pip install ./sdk/python
make install GOBIN="$top/venv/bin"
awk '/^```/ { inside = /save:tasks.py/; next } inside' README.md >"$top/tasks.py"
cd "$top"

magne-actors run tasks:worker &
running=$!
until magne-actors status >/dev/null 2>&1; do
	kill -0 "$running"
	sleep 0.2
done
python3 tasks.py | grep sales.csv
magne-actors status
echo "The time of one send:"
python3 -m timeit -n 20 -s 'from tasks import jobs, report' 'jobs.send(report, "timed")'
magne-actors stop
wait "$running"
running=
