#!/usr/bin/env bash
# Writes data, spool and messages.jsonl anew with a program that is released: PROGRAM
# built from its tag, when the format has changed, or can hold something new. TestStored
# reads them. Needs root, for a host name that is nobody's, and python3.
set -euo pipefail
cd "$(dirname "$0")"
program=$(realpath "$1")
[ "$(hostname)" = node ] || exec unshare --uts sh -c 'hostname node && exec "$0" "$@"' "./${0##*/}" "$program"
here=$PWD
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
export TZ=UTC
cd "$work"

url=amqp://127.0.0.1:15711/
cat >magne.yaml <<-END
	version: 1
	broker: {url: "$url", spool: {dir: ./spool}}
	control: {socket: ./magne.sock}
	pools: {work: {retry: {max_attempts: 1}, tasks: {hello: {builtin: echo}, fail: {builtin: fail}}}}
END
cat >mail.jsonl <<-'END'
	{"v":1,"queue":"mail","content_type":"text/plain","content_encoding":"gzip","message_id":"all","correlation_id":"c","type":"t","reply_to":"r","app_id":"a","timestamp":"2001-09-09T01:46:40Z","priority":3,"persistent":true,"headers":{"bool":true,"bytes":{"bytes":"AP8="},"decimal":{"decimal":"2:314"},"double":{"double":1.5},"float":{"float":0.5},"int32":{"int32":-7},"int64":{"int64":9007199254740993},"int8":{"int8":-1},"list":["a",{"int32":1}],"null":null,"table":{"table":{"deep":"yes"}},"text":"text","time":{"time":"2001-09-09T01:46:40Z"}},"body_base64":"AAH/"}
	{"v":1,"queue":"mail","message_id":"bare","persistent":true,"headers":{},"body":""}
	{"v":1,"queue":"rows","message_id":"low","priority":1,"persistent":true,"headers":{},"body":"1"}
	{"v":1,"queue":"rows","message_id":"acked","priority":2,"persistent":true,"headers":{},"body":"2"}
	{"v":1,"queue":"rows","message_id":"high","priority":5,"persistent":true,"headers":{},"body":"5"}
	{"v":1,"queue":"short","message_id":"expired","persistent":true,"headers":{},"body":"dead"}
	{"v":1,"queue":"gone","message_id":"purged","persistent":true,"headers":{},"body":"gone"}
END
retry() { # COMMAND...: until it succeeds
	for _ in $(seq 200); do
		if "$@" >/dev/null 2>&1; then return; fi
		sleep 0.1
	done
	echo "make.sh: $* does not succeed" >&2
	exit 1
}
start() { "$program" broker --listen 127.0.0.1:15711 --dir "$1" 2>"$1.log" & retry "$program" broker status --dir "$1"; }
stop() { kill "$1"; wait "$1" || true; }
dead() { "$program" dlq list -o json | grep -q '"ready": 1'; }

# While there is no broker.
"$program" publish --spool hello first 1
"$program" publish --spool hello second
rm -rf "$here"/data "$here"/spool "$here"/messages.jsonl
cp -r spool "$here"
rm -rf spool

start data
broker=$!
"$program" queue declare --url $url mail --type quorum
"$program" queue declare --url $url rows --type classic --arg x-max-priority=5
"$program" queue declare --url $url gone
"$program" queue declare --url $url short --arg x-message-ttl=1 --arg x-dead-letter-exchange= --arg x-dead-letter-routing-key=mail
"$program" dlq import --url $url mail.jsonl
"$program" queue purge --url $url gone --yes
"$program" dlq drop --url $url --as-is rows --id acked --yes
"$program" queue peek --url $url mail >peeked # and so delivered once
"$program" run 2>run.log &
run=$!
retry "$program" status
"$program" publish fail '"first"'
"$program" publish --in 300d hello later
retry dead
stop $run
stop $broker
mkdir "$here/data"
cp data/journal data/*.seg "$here/data"

# What the program itself reads out of them.
cp -r "$here/spool" .
start data
broker=$!
"$program" spool flush
"$program" queue list --all --socket data/broker.sock -o json |
	python3 -c 'import json, sys; print(*(q["name"] for q in json.load(sys.stdin) if q["ready"]), sep="\n")' >queues
while read -r queue; do
	"$program" dlq export --url $url --as-is "$queue" one.jsonl
	cat one.jsonl >>"$here/messages.jsonl"
	rm one.jsonl
done <queues
stop $broker
