#!/usr/bin/env bash
# make.sh PROGRAM SDK writes a job store with unfinished jobs of durable tasks, with a released program and
# the folder sdk/python of the same release: as the SQLite file sqlite.db and as the dump postgres.sql.
# NAME.jsonl holds what that program reads from each, and NAME-queue.jsonl the message of a replacement that
# is still queued. The tests in test/jobstore/stored_durable_test.go finish the jobs with today's code.
# Needs root, to set a neutral host name, and PostgreSQL and /usr/bin/python3 with pika.
set -euo pipefail
source "$(dirname "$0")/../databases.sh"

ids=(branches loop backoff last-attempt inbox restarted replaced being-replaced)

fill() { # NAME URL: runs each job until it waits, and saves what the program reads
	rm -rf data
	start "store: {url: '$2'}
pools:
  work:
    mode: process
    workers: 1
    process: {command: [/usr/bin/python3, app.py], env: {PYTHONPATH: '$PYTHONPATH', PYTHONDONTWRITEBYTECODE: '1'}}
    store: true"
	/usr/bin/python3 app.py send $url
	sleep 5 # a job that has been signalled runs again before it waits for good
	for id in "${ids[@]}"; do retry has "$id" '"waits_for"'; done
	"$program" pause work
	/usr/bin/python3 app.py replace $url
	"$program" dlq export --as-is work - >"$here/$1-queue.jsonl"
	for id in "${ids[@]}"; do record "$id"; done >"$here/$1.jsonl"
	stop $run
}

fill sqlite sqlite:sqlite.db
echo 'PRAGMA wal_checkpoint(TRUNCATE); VACUUM' | sql
cp sqlite.db "$here"

fill postgres "postgres://magne@/postgres?host=$PGHOST"
dump
