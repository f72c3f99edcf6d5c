#!/usr/bin/env bash
# make.sh PROGRAM SDK writes the retry of an event, the dead letter of another event, and a job store with a record
# whose failed attempt has a traceback. It uses a released program and the folder sdk/python of the same release,
# and writes the SQLite file sqlite.db and the dump postgres.sql. NAME.jsonl holds what that program reads from
# each, NAME-queue.jsonl the queued retries, and NAME-dead.jsonl the dead letter.
# The tests in test/jobstore/stored_events_test.go finish the events and the job with today's code.
# Needs root, to set a neutral host name, and PostgreSQL and /usr/bin/python3 with pika.
set -euo pipefail
source "$(dirname "$0")/../databases.sh"
cp "$PYTHONPATH/magne_worker.py" . # tracebacks then name no other folder

holds() { "$program" queue show "$1" -o json | grep -q "\"ready\": $2,"; }
retries_wait() { [ "$("$program" delayed list -o json | grep -c '"task"')" = 2 ]; }

fill() { # NAME URL: lets each task fail once, and saves what the program reads
	rm -rf data
	start "store: {url: '$2'}
pools:
  work:
    mode: process
    workers: 1
    process: {command: [/usr/bin/python3, app.py]}
    exchange: {name: shop, type: topic, keys: [order.*]}
    events: on_event
    retry: {max_attempts: 3, initial: 10s}
    store: true"
	/usr/bin/python3 app.py $url
	"$program" publish --queue work --id invoice-1 invoice '"Müller 😀"'
	retry has invoice-1 '"traceback"'
	retry retries_wait
	"$program" pause work
	retry holds work 2
	"$program" dlq export --as-is work - >"$here/$1-queue.jsonl"
	"$program" dlq export work - >"$here/$1-dead.jsonl"
	record invoice-1 >"$here/$1.jsonl"
	stop $run
}

fill sqlite sqlite:sqlite.db
echo 'PRAGMA wal_checkpoint(TRUNCATE); VACUUM' | sql
cp sqlite.db "$here"

fill postgres "postgres://magne@/postgres?host=$PGHOST"
dump
