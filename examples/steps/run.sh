#!/bin/sh
# Sends an order, kills magne-actors after the first step, and starts it again to finish the order.
# MAGNE names the program, and LISTEN the address of the broker.
set -eu
cd "$(dirname "$0")"
tmp=$(mktemp -d)
instance=
trap 'if [ -n "$instance" ] && kill "$instance" 2>/dev/null; then wait "$instance"; fi; rm -rf "$tmp"' EXIT
trap 'exit 130' INT TERM

if [ -z "${MAGNE:-}" ]; then
    MAGNE=$tmp/magne-actors
    go build -o "$MAGNE" ../../cmd/magne-actors
fi
export MAGNE_BROKER_EMBEDDED_LISTEN="${LISTEN:-127.0.0.1:5699}" MAGNE_BROKER_EMBEDDED_DIR="$tmp/data" MAGNE_CONTROL_SOCKET="$tmp/sock"
export CALLS="$tmp/calls" PYTHONDONTWRITEBYTECODE=1

# Repeats a command until it succeeds, for at most two minutes.
retry() {
    tries=1200
    until "$@" >"$tmp/output" 2>&1; do
        if [ $((tries -= 1)) -eq 0 ] || ! kill -0 "$instance" 2>/dev/null; then
            cat "$tmp/output" "$tmp/log" >&2
            exit 1
        fi
        sleep 0.1
    done
}

start() {
    "$MAGNE" run 2>>"$tmp/log" &
    instance=$!
    retry "$MAGNE" status
}

start
"$MAGNE" publish --id order-17 order 17
retry sh -c '"$0" job status order-17 | grep cooling-off' "$MAGNE"
printf '\nThe card is charged. Killing magne-actors with SIGKILL, and starting it again.\n\n'
kill -9 "$instance"
wait "$instance" 2>/dev/null || true
start

"$MAGNE" job signal order-17 approved '"ada"'
"$MAGNE" job wait order-17 --quiet --timeout 2m >/dev/null
"$MAGNE" job status order-17
printf '\nEach call was made once:\n'
cat "$CALLS"
