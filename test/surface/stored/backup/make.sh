#!/usr/bin/env bash
# make.sh PROGRAM SDK writes backup.tar.gz, the backup of a running instance with a finished job, a dead letter, a
# suspended job, and two queued jobs. It uses a released program and the folder sdk/python of the same
# release. records.jsonl holds what that program reads from the job store.
# The test in test/jobstore/stored_backup_test.go restores the backup and finishes the jobs with today's code.
# Needs root, to set a neutral host name, and PostgreSQL and /usr/bin/python3.
set -euo pipefail
source "$(dirname "$0")/../databases.sh"
cp "$PYTHONPATH/magne_worker.py" . # tracebacks then name no other folder

start "pools:
  work:
    mode: process
    workers: 1
    process: {command: [/usr/bin/python3, app.py]}
    retry: {max_attempts: 1}
    store: true"
"$program" publish --queue work --id mail-1 --wait mail '"Müller 😀"'
"$program" publish --queue work --id invoice-1 invoice
"$program" publish --queue work --id order-1 order
retry has invoice-1 '"state": "failed"'
retry has order-1 '"waits_for"'
retry "$program" dlq show work invoice-1
"$program" pause work
"$program" publish --queue work --id mail-2 mail ada
"$program" publish --queue work --id mail-3 mail bob
for id in mail-1 invoice-1 order-1; do record $id; done >"$here/records.jsonl"
"$program" backup copy
stop $run
# Git would keep neither the modes of these files nor, because of their .gitignore, the files.
tar -czf "$here/backup.tar.gz" --numeric-owner --sort=name -C copy .
