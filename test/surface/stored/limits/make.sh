#!/usr/bin/env bash
# make.sh PROGRAM SDK writes a job store with jobs that wait for limits, used quotas, waiting replacements and a
# durable job in the middle of a race. It uses a released program and the folder sdk/python of the same release,
# and writes the SQLite file sqlite.db and the dump postgres.sql. NAME.jsonl holds what that program reads from
# each. The broker's part is in NAME-queue.jsonl, the queued replacement of a started job, and in NAME-fleet.json,
# the fleet's state, which counts the starts of a quota without `per`.
# The tests in test/jobstore/stored_limits_test.go finish the jobs with today's code.
# Needs root, to set a neutral host name, and PostgreSQL and /usr/bin/python3 with pika.
set -euo pipefail
source "$(dirname "$0")/../databases.sh"

ids=(newsletter-{1..4} ada-{1..4} bob-1 sync-{1..4} being-replaced race)

fleet_state() {
	/usr/bin/python3 - $url <<-'END'
		import sys, pika
		channel = pika.BlockingConnection(pika.URLParameters(sys.argv[1])).channel()
		print(next(channel.consume("magne.v1.leader"))[2].decode().strip())
	END
}

fill() { # NAME URL: runs each job until it waits, and saves what the program reads
	local store="store: {url: '$2'}"
	rm -rf data
	start "$store
shutdown: 100ms
pools:
  work:
    mode: process
    workers: 1
    concurrency: 4
    shutdown: 100ms
    process: {command: [/usr/bin/python3, app.py], env: {PYTHONPATH: '$PYTHONPATH', PYTHONDONTWRITEBYTECODE: '1'}}
    store: true"
	/usr/bin/python3 app.py send $url
	retry has sync-2 '"running"'
	for id in newsletter-{3,4} ada-{3,4} sync-{3,4} being-replaced race; do retry has "$id" '"waits_for"'; done
	/usr/bin/python3 app.py replace-stored $url
	for bid in eve:10 bob:20; do
		"$program" job signal race "${bid%:*}" "${bid#*:}"
		sleep 4 # the job runs, and then waits again
	done
	"$program" pause work # so that the next replacement stays in the queue
	/usr/bin/python3 app.py replace-started $url
	stop $run

	"$program" broker --listen 127.0.0.1:15712 --dir data 2>>run.log &
	local broker=$!
	retry "$program" queue peek work --url $url
	"$program" dlq export --as-is work - --url $url >"$here/$1-queue.jsonl"
	fleet_state >"$here/$1-fleet.json"
	stop $broker

	# An instance without a pool for these jobs reads the records, and changes none.
	rm -rf data
	start "$store
pools: {other: {store: true, tasks: {echo: {builtin: echo}}}}"
	for id in "${ids[@]}"; do record "$id"; done >"$here/$1.jsonl"
	stop $run
}

fill sqlite sqlite:sqlite.db
echo 'PRAGMA wal_checkpoint(TRUNCATE); VACUUM' | sql
cp sqlite.db "$here"

fill postgres "postgres://magne@/postgres?host=$PGHOST"
dump
