#!/usr/bin/env bash
# Runs the block "sh from-git" of docs/install.md against the last commit, and sends a job with each SDK.
set -euo pipefail
cd "$(dirname "$0")/.."
top=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$top"' EXIT

url=https://github.com/magne-actors/magne-actors
git init -q --bare --initial-branch main "$top/origin"
git -C "$top/origin" fetch -q --update-shallow "$PWD" HEAD:main
export GIT_ALLOW_PROTOCOL=file GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0="url.file://$top/origin.insteadOf" GIT_CONFIG_VALUE_0=$url
# npm would download an archive instead of using git, so it gets the local URL.
awk '/^```/ { inside = /from-git/; next } inside' docs/install.md | sed "/^npm/s|$url.git|file://$top/origin|" >"$top/commands"

GOPROXY="file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)"
GOFLAGS="$(go env GOFLAGS) -modcacherw"
export GOPROXY GOFLAGS GOPRIVATE=github.com/magne-actors GOMODCACHE=$top/modules GOBIN=$top/venv/bin
/usr/bin/python3 -m venv --system-site-packages "$top/venv" # pika and wheel come from Debian
export PATH=$top/venv/bin:$PATH PIP_NO_INDEX=1 PIP_NO_BUILD_ISOLATION=0 # to pip, 0 means no isolation
awk '/^```/ { inside = /save:tasks.py/; next } inside' README.md >"$top/tasks.py"
cd "$top"
echo '{}' >package.json
bash -e commands

address() { python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print("%s:%d" % s.getsockname())'; }
MAGNE_BROKER_EMBEDDED_LISTEN=$(address)
MAGNE_CONTROL_WEB_LISTEN=$(address)
export MAGNE_BROKER_EMBEDDED_LISTEN MAGNE_CONTROL_WEB_LISTEN MAGNE_STATE_DIR=$top/state
magne-actors run tasks:worker --log-level error &
until magne-actors status >/dev/null 2>&1; do
	kill -0 $!
	sleep 0.2
done
python3 tasks.py | grep -x 'sales.csv done'
node --input-type=module -e "
import { Jobs } from 'magne-actors'
const jobs = new Jobs({ queue: 'work' })
console.log(await jobs.call('report', 'node'))
await jobs.close()" | grep -x node.csv
