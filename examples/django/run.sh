#!/usr/bin/env bash
# Starts magne-actors with its embedded broker and the worker, and then the web server. Ctrl-C stops both.
# LISTEN is the broker's address, and PORT is the web server's port.
set -euo pipefail
cd "$(dirname "$0")"
export MAGNE_BROKER_EMBEDDED_LISTEN=${LISTEN:-127.0.0.1:5672}
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
trap 'exit 0' INT TERM

python3 -m django migrate --settings mysite.settings --verbosity 0
magne-actors run mysite.jobs:worker --settings mysite.settings --workers 1 &
until magne-actors status >/dev/null 2>&1; do
    kill -0 $! # ends this script if magne-actors has failed
    sleep 0.2
done
python3 -m django runserver --settings mysite.settings --noreload "${PORT:-8000}" &
wait $!
