# The start of the scripts make.sh in the subfolders, which source it with the arguments PROGRAM and SDK.
# It moves to a temporary folder that has their application, and starts PostgreSQL there.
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
cp "$here"/app.* .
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
record() { "$program" job status "$1" -o json | python3 -c 'import json, sys; print(json.dumps(json.load(sys.stdin)))'; }
# Without psql's own commands, any client can load the dump.
dump() { pg_dump --inserts --no-owner | grep -v '^\(--\|\\\|$\)' >"$here/postgres.sql"; }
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

chmod 755 .
install -d -o postgres -m 700 pg
as_postgres=(setpriv --reuid=postgres --regid=postgres --clear-groups)
"${as_postgres[@]}" initdb -D pg -U magne -A trust -E UTF8 --no-sync >/dev/null
"${as_postgres[@]}" postgres -D pg -k "$PGHOST" -h '' 2>postgres.log &
retry pg_isready
