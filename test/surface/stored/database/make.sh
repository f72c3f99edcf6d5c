#!/usr/bin/env bash
# make.sh PROGRAM SDK writes a job store and an outbox with a released program and the folder
# sdk/python of the same release: as the SQLite file sqlite.db and as the dump postgres.sql. The
# .jsonl files hold what that program reads from them. The tests in test/jobstore/stored_test.go
# compare that with what today's code reads.
# Needs root, to set a neutral host name, and PostgreSQL and /usr/bin/python3 with pika.
set -euo pipefail
program=$(realpath "$1")
PYTHONPATH=$(realpath "$2")
cd "$(dirname "$0")"
[ "$(hostname)" = node ] || exec unshare --uts sh -c 'hostname node && exec "$0" "$@"' "./${0##*/}" "$program" "$PYTHONPATH"
here=$PWD
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
PATH=$PATH:$(echo /usr/lib/postgresql/*/bin | tr ' ' :)
export PATH PYTHONPATH PYTHONDONTWRITEBYTECODE=1 TZ=UTC PGHOST=$work/pg PGUSER=magne PGDATABASE=postgres
cd "$work"
cp "$here/app.py" .
url=amqp://guest:guest@127.0.0.1:15712/

retry() { # COMMAND...: until it succeeds
	for _ in $(seq 150); do
		if "$@" >/dev/null 2>&1; then return; fi
		sleep 0.1
	done
	echo "make.sh: $* does not succeed" >&2
	"$@" >&2 || tail run.log >&2
	exit 1
}
has() { "$program" job status "$1" -o json | grep -q "$2"; }
stop() { kill "$@"; wait "${@: -1}" || true; }
sql() { python3 -c 'import sqlite3, sys; sqlite3.connect("sqlite.db").executescript(sys.stdin.read())'; }
start() { # TEXT: more lines for magne.yaml
	cat >magne.yaml <<-END
		version: 1
		broker: {embedded: {listen: "127.0.0.1:15712", dir: ./data}}
		control: {socket: ./magne.sock}
		$1
	END
	"$program" run 2>>run.log &
	run=$!
	retry "$program" status
}

fill() { # NAME URL: gives the store records in every state, and saves what the program reads
	rm -rf data
	start "store: {url: '$2'}
pools:
  work:
    mode: process
    workers: 3
    process: {command: [/usr/bin/python3, app.py], env: {PYTHONPATH: '$PYTHONPATH', PYTHONDONTWRITEBYTECODE: '1'}}
    unique: {reindex: 'arg:0'}
    retry: {max_attempts: 1, tasks: {retry: {max_attempts: 2, initial: 1h, max: 1h}}}"
	"$program" pause work
	"$program" job cancel cancelled
	"$program" job cancel cancelled-early # its message never arrives
	/usr/bin/python3 app.py send $url
	sleep 3 # lets one job expire, and another start late enough to make its successor unnecessary
	"$program" resume work
	for state in dropped expired failed waiting "done"; do retry has $state "\"state\": \"$state\""; done
	retry has running "page 4"
	for id in "done" failed waiting running cancelled cancelled-early expired unique dropped chain chain.2 delayed-chain; do
		"$program" job status $id -o json | python3 -c 'import json, sys; print(json.dumps(json.load(sys.stdin)))'
	done >"$here/$1.jsonl"
	stop -KILL $run # a graceful shutdown would end the running job
}

chmod 755 .
install -d -o postgres -m 700 pg
as_postgres=(setpriv --reuid=postgres --regid=postgres --clear-groups)
"${as_postgres[@]}" initdb -D pg -U magne -A trust -E UTF8 --no-sync >/dev/null
"${as_postgres[@]}" postgres -D pg -k "$PGHOST" -h '' 2>postgres.log &
retry pg_isready

fill sqlite sqlite:sqlite.db
"$program" outbox schema sqlite | sql
/usr/bin/python3 app.py insert sqlite.db
echo 'PRAGMA wal_checkpoint(TRUNCATE); VACUUM' | sql
cp sqlite.db "$here"

fill postgres "postgres://magne@/postgres?host=$PGHOST"
"$program" outbox schema postgres | psql -q
row=$(python3 -c 'import sqlite3; print(*sqlite3.connect("sqlite.db").execute("SELECT job FROM magne_outbox").fetchone())')
psql -q -v row="$row" <<<"INSERT INTO magne_outbox (job) VALUES (:'row')"
# Without psql's own commands, any client can load the dump.
pg_dump --inserts --no-owner | grep -v '^\(--\|\\\|$\)' >"$here/postgres.sql"

# The message that the program makes of the row.
"$program" broker --listen 127.0.0.1:15712 --dir out 2>broker.log &
retry "$program" queue declare --url $url mail
cp "$here/sqlite.db" shop.db
cat >magne.yaml <<-END
	version: 1
	broker: {url: "$url"}
	control: {socket: ./magne.sock}
	outboxes: {shop: {url: "sqlite:shop.db", send_to: [mail]}}
	pools: {other: {tasks: {hello: {builtin: echo}}}}
END
"$program" run --burst 2>>run.log
rm -f "$here/outbox.jsonl"
"$program" dlq export --url $url --as-is mail "$here/outbox.jsonl"
