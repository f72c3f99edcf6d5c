#!/usr/bin/env bash
# make.sh PROGRAM SDK writes a job store with a record that has its first failed attempt and the latest ten, an
# answered request, and a job that was cancelled after its replay. It uses a released program and the folder
# sdk/python of the same release, and writes the SQLite file sqlite.db and the dump postgres.sql. NAME.jsonl holds
# what that program reads from each, NAME-dead.jsonl the dead letter, NAME-request.jsonl the request, and
# NAME-queue.jsonl the replayed job. PostgreSQL's clock is two minutes behind, so there the replayed job has the
# header x-magne-replay-clock.
# The tests in test/jobstore/stored_history_test.go continue with today's code.
# Needs root, to set a neutral host name, and PostgreSQL and /usr/bin/python3 with pika.
set -euo pipefail
source "$(dirname "$0")/../databases.sh"
cp "$PYTHONPATH/magne_worker.py" . # tracebacks then name no other folder

holds() { "$program" queue show "$1" -o json | grep -q "\"ready\": $2,"; }

fill() { # NAME URL
	rm -rf data
	start "store: {url: '$2'}
pools:
  work:
    mode: process
    workers: 1
    process: {command: [/usr/bin/python3, app.py]}
    retry: {max_attempts: 12, initial: 10ms, max: 10ms}
    store: true"
	"$program" publish --queue work --id invoice-1 invoice
	retry has invoice-1 '"state": "failed"'
	retry holds magne.v1.dead.work 1
	"$program" dlq export work - >"$here/$1-dead.jsonl"

	"$program" pause magne.v1.jobs
	/usr/bin/python3 app.py $url
	retry holds magne.v1.jobs 1
	"$program" dlq export --as-is magne.v1.jobs - >"$here/$1-request.jsonl"
	"$program" resume magne.v1.jobs
	retry has reused '"state": "cancelled"'

	"$program" job cancel mail-1
	"$program" publish --queue work --id mail-1 mail
	retry holds magne.v1.dead.work 2
	"$program" pause work
	"$program" dlq replay work --id mail-1
	retry holds work 1
	"$program" job cancel mail-1
	"$program" dlq export --as-is work - >"$here/$1-queue.jsonl"
	for id in invoice-1 reused mail-1; do record $id; done >"$here/$1.jsonl"
	stop $run
}

fill sqlite sqlite:sqlite.db
echo 'PRAGMA wal_checkpoint(TRUNCATE); VACUUM' | sql
cp sqlite.db "$here"

psql -qc "CREATE FUNCTION statement_timestamp() RETURNS timestamptz STABLE LANGUAGE sql
	AS 'SELECT pg_catalog.statement_timestamp() + interval ''-2 min'''"
fill postgres "postgres://magne@/postgres?host=$PGHOST&search_path=public,pg_catalog"
psql -qc "DROP FUNCTION public.statement_timestamp()"
dump
grep -q x-magne-replay-clock "$here/postgres-queue.jsonl"
