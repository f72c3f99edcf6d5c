#!/usr/bin/env bash
# Does what a new user does, as an ordinary user in an empty home: the commands of the README,
# as typed and in order, and the apps of `magne-actors init`. The other tests run as root in a
# checkout, so they notice neither a directory that a user cannot write nor a file that is missing
# from a clone.
# It tests the last commit, not the working tree.
set -euo pipefail
cd "$(dirname "$0")/.."

top=$(mktemp -d)
home=$top/home
mkdir -p "$home/.cache"
running=
end() {
	code=$?
	if [ -n "$running" ]; then kill "$running" 2>/dev/null || true; fi
	if [ "$code" -ne 0 ] && [ -f "$home/log" ]; then cat "$home/log"; fi
	chmod -R u+w "$home/go" 2>/dev/null || true # the module cache is read-only
	rm -rf "$top"
	exit "$code"
}
trap end EXIT

port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
as_user=(env -i "HOME=$home" "PATH=$(dirname "$(command -v go)"):/usr/local/bin:/usr/bin:/bin"
	"GOPROXY=$(go env GOPROXY)" "GOSUMDB=$(go env GOSUMDB)" "GOFLAGS=$(go env GOFLAGS)"
	"MAGNE_BROKER_EMBEDDED_LISTEN=127.0.0.1:$port"
	# The README's git clone gets this checkout.
	GIT_CONFIG_COUNT=1 "GIT_CONFIG_KEY_0=url.file://$top/origin.insteadOf"
	GIT_CONFIG_VALUE_0=https://github.com/magne-actors/magne-actors)

# The README's pip install needs no registry: it gets pika and wheel from Debian.
mkdir "$top/python"
ln -s /usr/lib/python3/dist-packages/{pika,wheel}{,-*-info} "$top/python"
as_user+=("PYTHONPATH=$top/python" PIP_NO_INDEX=1 PIP_NO_BUILD_ISOLATION=0) # to pip, 0 means no isolation

# Compiling the dependencies again takes minutes, so the user gets Go's caches. Under root they
# are in root's home: the user keeps the capability to read them, and cannot write to them.
nobody=(setpriv --reuid=65534 --regid=65534 --clear-groups)
reader=("${nobody[@]}" --inh-caps=+dac_read_search --ambient-caps=+dac_read_search)
if [ "$(id -u)" -ne 0 ]; then
	as_user+=("GOCACHE=$(go env GOCACHE)" "GOMODCACHE=$(go env GOMODCACHE)")
elif "${reader[@]}" true 2>/dev/null; then
	go list -deps ./cmd/magne-actors ./scripts/demo >/dev/null # downloads what is missing
	# Links in directories of the user's own, so that the user can add entries. Hard links are
	# much faster to make and remove, but need the same file system.
	cp -Rl "$(go env GOCACHE)" "$home/.cache/go-build" 2>/dev/null ||
		cp -Rsn "$(go env GOCACHE)/." "$home/.cache/go-build" || true # an incomplete cache is only slower
	as_user=("${reader[@]}" "${as_user[@]}" "GOMODCACHE=$(go env GOMODCACHE)")
else
	echo "-- Go's caches cannot be shared here, so everything is compiled again"
	as_user=("${nobody[@]}" "${as_user[@]}")
fi

soon() { # COMMAND...: waits until it succeeds
	for _ in $(seq 600); do
		if "$@" >/dev/null 2>&1; then return; fi
		sleep 0.2
	done
	echo "not within two minutes: $*" >&2
	return 1
}

# session FOLDER RUN SEND TEXT: runs the commands RUN and SEND in FOLDER, and expects TEXT in the
# output of RUN.
session() {
	local folder=$1 run=$2 send=$3 text=$4
	in_folder "$folder" sh -c "$run" >"$home/log" 2>&1 &
	running=$!
	soon in_folder "$folder" sh -c "${send/publish*/status}"
	in_folder "$folder" sh -c "$send"
	soon grep -q -- "$text" "$home/log"
	in_folder "$folder" sh -c "${send/publish*/stop}"
	wait "$running"
	running=
}
in_folder() { (cd "$1" && shift && exec "${as_user[@]}" "$@"); }

# readme: types the README's blocks into two shells. The first runs `magne-actors run tasks:worker`,
# and the second begins when that has started. The Python file is saved just before that command. The
# instance is then started again with the README's magne.yaml. TestReadmeConfiguration checks its tree.
readme() {
	echo "-- README"
	awk -v file="$top/terminal1" -v second="$top/terminal2" '
		/^```sh newcomer$/ { inside = 1; next }
		/^```python save:/ { saving = 1; saved = saved "cat >" substr($2, 6) " <<\\EOF\n"; next }
		/^```/ { if (saving) saved = saved "EOF\n"; inside = saving = 0; next }
		saving { saved = saved $0 "\n" }
		$0 == "make test" { next } # CI runs it as a step of its own
		inside && $0 == "magne-actors run tasks:worker" { print saved $0 >file; file = second; next }
		inside { print >file }
	' README.md
	: >"$home/log"
	in_folder "$home" bash -e "$top/terminal1" >"$home/log" 2>&1 &
	running=$!
	until grep -q '"msg":"consuming"' "$home/log"; do
		kill -0 "$running"
		sleep 0.2
	done
	soon in_folder "$home/hello" "$home/venv/bin/magne-actors" status
	in_folder "$home" bash -e "$top/terminal2" | tee "$top/output"
	wait "$running"
	running=
	grep '^Summary: ' "$home/log"
	grep -qx 'sales.csv done' "$top/output"
	local activate='. ~/venv/bin/activate &&'
	awk '/^```/ { inside = /save:magne.yaml/; next } inside' README.md | in_folder "$home/hello" tee magne.yaml >/dev/null
	session "$home/hello" "$activate exec $(grep '^magne-actors run -c' README.md)" "$activate magne-actors publish --wait --queue work report yaml" consuming
}

# apps PLACE LANGUAGE...: creates an application for each language, and runs the commands that init
# prints.
apps() {
	local place=$1 language said
	shift
	for language in "$@"; do
		echo "-- $place: init --$language"
		said=$(in_folder "$home" magne-actors init "--$language" "$place/my $language")
		session "$home/$place/my $language" "$(command_of run)" "$(command_of publish)" "hello, world"
	done
}
# command_of VERB: extracts a command from the output of init, without the `cd` before it.
command_of() { sed -n "s/^  (cd .* && \(.* $1.*\))\$/\1/p" <<<"$said"; }

git clone -q --bare --depth 1 "file://$PWD" "$top/origin"
# Directories only: the linked files of the cache must remain root's.
if [ "$(id -u)" -eq 0 ]; then find "$top" -type d -exec chown 65534:65534 {} +; fi
readme
as_user+=("PATH=$home/venv/bin:$(dirname "$(command -v go)"):/usr/local/bin:/usr/bin:/bin")
apps installed python node shell go
# Without the virtual environment, `init --python` copies the package's folder.
mkdir -m 755 "$top/bin"
ln -s "$home/venv/bin/magne-actors" "$top/bin"
as_user+=("PATH=$top/bin:/usr/local/bin:/usr/bin:/bin")
apps copied python
