#!/usr/bin/env bash
# make.sh PROGRAM SDK writes what a killed instance leaves. It uses a released program and the folder sdk/python of
# the same release.
# - leader.jsonl has the messages of the fleet's queue: a snapshot with a disabled schedule and the placeholder
#   member that holds the permits, and its updates. internal/fleet/stored_snapshot_test.go reads it.
# - state.tar.gz has the broker's data and the crash log after four crashes during one job.
#   test/jobstore/stored_crash_test.go reads it.
# Needs root, to set a neutral host name, and PostgreSQL and /usr/bin/python3 with pika.
set -euo pipefail
source "$(dirname "$0")/../databases.sh"
export MAGNE_STATE_DIR=$work/state

crash() { kill -KILL $run; wait $run || true; }

start "throttles: {api: {rate: 3/h, burst: 3}, quota: {rate: 1/h, burst: 1}}
schedules: {tick: {task: idle, every: 1s, enabled: false}}
pools:
  unused: {throttle: api, tasks: {idle: {builtin: echo}}}
  used: {throttle: quota, tasks: {once: {builtin: echo}}}"
retry "$program" schedule list
"$program" publish --wait once
sleep 2 # the instance reports the start to the leader
crash
"$program" broker --listen 127.0.0.1:15712 --dir state/data 2>>run.log &
broker=$!
retry "$program" queue show magne.v1.leader --url $url
/usr/bin/python3 - $url >"$here/leader.jsonl" <<-'END'
	import sys, pika
	channel = pika.BlockingConnection(pika.URLParameters(sys.argv[1])).channel()
	for method, properties, body in channel.consume("magne.v1.leader", inactivity_timeout=1):
	    if method is None:
	        break
	    print('{"type":"%s","body":%s}' % (properties.type, body.decode().strip()))
END
stop $broker
grep -q '"0000000000000000"' "$here/leader.jsonl"

rm -rf state
for n in 1 2 3 4; do
	rm -f started
	start "pools: {work: {mode: process, workers: 1, process: {command: [/usr/bin/python3, app.py], env: {PYTHONPATH: '$PYTHONPATH'}}}}"
	[ $n != 1 ] || "$program" publish --queue work --id render-1 render
	retry test -e started
	sleep 1 # the broker syncs the delivery
	crash
done
tar -czf "$here/state.tar.gz" --numeric-owner --sort=name -C state data/journal data/0000000001.seg cache-0/running
