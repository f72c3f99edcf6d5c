#!/usr/bin/env bash
# Does what a new user does, as an ordinary user in an empty home: README's first commands
# and the four apps of `magne-actors init`, with the program that `go install` leaves and
# with that of the release archive. The tests run as root in a checkout, and see neither a
# folder that they may not write nor a file that is not delivered.
set -euo pipefail
cd "$(dirname "$0")/.."

home=$(mktemp -d)
running=
end() {
	code=$?
	if [ -n "$running" ]; then kill "$running" 2>/dev/null || true; fi
	if [ "$code" -ne 0 ] && [ -f "$home/log" ]; then cat "$home/log"; fi
	rm -rf "$home"
	exit "$code"
}
trap end EXIT

port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
as_user=(env -i "HOME=$home" "PATH=$home/go/bin:$(dirname "$(command -v go)"):/usr/local/bin:/usr/bin:/bin"
	"GOPROXY=$(go env GOPROXY)" "GOSUMDB=$(go env GOSUMDB)" "GOFLAGS=${GOFLAGS-}"
	"MAGNE_BROKER_EMBEDDED_LISTEN=127.0.0.1:$port")
if [ "$(id -u)" -eq 0 ]; then as_user=(setpriv --reuid=65534 --regid=65534 --clear-groups "${as_user[@]}"); fi
own() { if [ "$(id -u)" -eq 0 ]; then chown -R 65534:65534 "$@"; fi }

soon() { # COMMAND...: waits until it succeeds
	for _ in $(seq 600); do
		if "$@" >/dev/null 2>&1; then return; fi
		sleep 0.2
	done
	echo "not within two minutes: $*" >&2
	return 1
}

# session FOLDER RUN SEND TEXT: runs both commands as they are printed, and wants the text
# in what the first one says.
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

# readme PLACE: what README begins with, but for the installation.
readme() {
	echo "-- $1: README"
	local blocks
	blocks=$(sed -n '/^```sh newcomer$/,/^```$/p' README.md | grep -v -e '^```' -e '^go install')
	mkdir "$home/$1"
	own "$home/$1"
	in_folder "$home/$1" sh -ec "$(head -n 1 <<<"$blocks")"
	session "$home/$1" "$(sed -n 2p <<<"$blocks")" "$(sed 1,2d <<<"$blocks")" "hello, world"
}

# apps PLACE LANGUAGE...: writes an app for each and does what init says.
apps() {
	local place=$1 language said
	shift
	for language in "$@"; do
		echo "-- $place: init --$language"
		said=$(in_folder "$home" magne-actors init "--$language" "$place/my $language")
		session "$home/$place/my $language" "$(command_of run)" "$(command_of publish)" "hello, world"
	done
}
# command_of VERB: the command in what init has said. It has a folder in front, which
# session goes to.
command_of() { sed -n "s/^  (cd .* && \(.* $1.*\))\$/\1/p" <<<"$said"; }

source=$home/magne-actors
git clone -q --depth 1 "file://$PWD" "$source"
(
	cd "$source"
	GOBIN=$home/go/bin go install ./cmd/magne-actors
	# A release, but for its name and for flags that would compile everything again.
	sed -i '0,/^## \[Unreleased\]/s//## [0.0.1]/' CHANGELOG.md
	git -c user.name=ci -c user.email=ci@localhost commit -qam "release 0.0.1"
	git tag v0.0.1
	TARGETS=$(go env GOOS)/$(go env GOARCH) GOFLAGS=${GOFLAGS-} CGO_ENABLED=$(go env CGO_ENABLED) scripts/release.sh 0.0.1
	tar -xzf dist/*.tar.gz -C "$home"
)
own "$home"
readme installed
apps installed node shell go

release=$(echo "$home"/magne-actors-0.0.1-*)
"${as_user[@]}" mv "$release/magne-actors" "$home/go/bin/"
readme release
# Its Go app would ask the proxy for a version that is not published.
apps release node shell
echo "-- release: an example"
session "$release" "magne-actors run -c examples/quickstart/magne.yaml --log-level debug" \
	"magne-actors publish -c examples/quickstart/magne.yaml hello world" "world"
