#!/usr/bin/env bash
# Runs `go test` on packages of both modules of this repository:
#
#	scripts/gotest.sh FLAG... -- PACKAGE...
#
# Packages are named from the root. Those below ./test belong to the module of the whole-program
# tests. The two modules are tested concurrently, because their tests mostly wait.
set -euo pipefail
cd "$(dirname "$0")/.."

flags=()
while [ "${1:?usage: $0 FLAG... -- PACKAGE...}" != -- ]; do
	flags+=("$1")
	shift
done
shift

main=()
suites=()
for package in "$@"; do
	case $package in
	./test/*) suites+=("./${package#./test/}") ;;
	*) main+=("$package") ;;
	esac
done

status=0
if [ ${#suites[@]} -gt 0 ]; then
	"${GO:-go}" -C test test "${flags[@]}" "${suites[@]}" &
	trap 'kill $! 2>/dev/null' INT TERM
fi
if [ ${#main[@]} -gt 0 ]; then
	"${GO:-go}" test "${flags[@]}" "${main[@]}" || status=$?
fi
if [ ${#suites[@]} -gt 0 ]; then
	wait $! || status=$?
fi
exit "$status"
