#!/bin/sh
# Starts magne-actors with the shop's workers, runs the shop's application, and stops magne-actors.
# MAGNE names the program, PYTHON the interpreter, LISTEN the address of the broker.
set -eu
cd "$(dirname "$0")"
root=$(cd ../.. && pwd)
tmp=$(mktemp -d)
instance=
trap 'if [ -n "$instance" ] && kill "$instance" 2>/dev/null; then wait "$instance"; fi; rm -rf "$tmp"' EXIT
trap 'exit 130' INT TERM

case ${1:-} in
python)
    export PYTHONPATH="$root/sdk/python"
    set -- python "${PYTHON:-python3}" -B app.py
    ;;
node)
    (cd "$root/sdk/node" && { node -e 'require("amqplib")' 2>/dev/null || npm install --no-package-lock --no-audit --no-fund; })
    set -- node node app.js
    ;;
*)
    echo "usage: $0 python|node" >&2
    exit 2
    ;;
esac
cd "$1"
shift
if [ -z "${MAGNE:-}" ]; then
    MAGNE=$tmp/magne-actors
    go build -o "$MAGNE" "$root/cmd/magne-actors"
fi

export MAGNE_BROKER_EMBEDDED_LISTEN="${LISTEN:-127.0.0.1:5699}" MAGNE_BROKER_EMBEDDED_DIR="$tmp/data" MAGNE_CONTROL_SOCKET="$tmp/sock"
"$MAGNE" run &
instance=$!
tries=300
until "$MAGNE" status >"$tmp/status" 2>&1; do
    if [ $((tries -= 1)) -eq 0 ] || ! kill -0 "$instance" 2>/dev/null; then
        cat "$tmp/status" >&2
        exit 1
    fi
    sleep 0.1
done
AMQP_URL="amqp://guest:guest@$MAGNE_BROKER_EMBEDDED_LISTEN/" "$@"
