#!/usr/bin/env bash
# make.sh PROGRAM SDK writes a job store with records of queued jobs, a pending job that two sends share, and
# durable Node.js jobs with aborted and losing waits. It uses a released program, the folder sdk/python of the same
# release and sdk/node beside it, and writes the SQLite file sqlite.db and the dump postgres.sql. NAME.jsonl holds
# what that program reads from each, and NAME-queue.jsonl the queued messages.
# The tests in test/jobstore/stored_queued_test.go finish the jobs with today's code.
# Needs root, to set a neutral host name, and PostgreSQL, node and /usr/bin/python3 with pika.
set -euo pipefail
source "$(dirname "$0")/../databases.sh"

# An id begins with the job's task. The jobs whose id ends in -paid get that signal after their race.
races=(abort-paid plain-paid convert-paid consume-paid convert-unpaid)

fill() { # NAME URL: runs each durable job until it waits, and saves what the program reads
	rm -rf data
	start "store: {url: '$2'}
pools:
  work:
    mode: process
    workers: 1
    process: {command: ['$(command -v node)', app.js], env: {SDK: '$PYTHONPATH/../node'}}
    store: true"
	for id in "${races[@]}"; do
		"$program" publish --queue work --id "$id" "${id%-*}"
		retry has "$id" '"waits_for"'
		"$program" job signal "$id" skip null
		retry has "$id" '"next"'
		retry has "$id" '"waits_for"'
		if [[ $id = *-paid ]]; then "$program" job signal "$id" paid '"old payment"'; fi
	done
	sleep 10 # a job that has been signalled runs again before it waits for good
	for id in "${races[@]}"; do retry has "$id" '"waits_for"'; done
	"$program" pause work
	/usr/bin/python3 app.py $url
	"$program" dlq export --as-is work - >"$here/$1-queue.jsonl"
	for id in "${races[@]}" mail-{1..3} shared; do record "$id"; done >"$here/$1.jsonl"
	stop $run
}

fill sqlite sqlite:sqlite.db
echo 'PRAGMA wal_checkpoint(TRUNCATE); VACUUM' | sql
cp sqlite.db "$here"

fill postgres "postgres://magne@/postgres?host=$PGHOST"
dump
