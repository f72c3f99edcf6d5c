#!/usr/bin/env bash
# Usage: compile.sh PACKAGE... -- COMMAND...
# Runs COMMAND, a `go build -v` or `go install -v` of the packages, and reports its progress.
set -euo pipefail

packages=()
while [ "$1" != -- ]; do
	packages+=("$1")
	shift
done
shift

echo "Checking what must be downloaded and compiled."
total=$("$1" list -deps -f '{{if .Stale}}{{.ImportPath}}{{end}}' "${packages[@]}" | wc -l)
step=50
if ((total > step)); then
	echo "Compiling $((total)) packages. This takes a few minutes on two cores, and only the first time:"
	echo "make demo, make install and make test share the result."
fi

count=0
"$@" 2>&1 | while IFS= read -r line; do
	if [[ $line == *[[:space:]:]* ]]; then # a message, and not the name of a package
		echo "$line" >&2
	elif ((++count % step == 0)); then
		echo "  $count of $((total)) packages after $SECONDS s"
	fi
done
