#!/usr/bin/env bash
# Installs what the tests and the demo need beside Go: RabbitMQ, the Python clients
# pika, kombu and Celery, Node.js with npm, Chromium, lsof, systemd-analyze, with --race gcc as well.
# Where micromamba is installed, also the environments of tools/conda, such as RabbitMQ 4.2, in the
# user's cache folder.
# It also unpacks promtool, which tests the alerting rules, into that folder.
# With --bench also what the peers of the benchmark need: gevent, Redis, PostgreSQL, and in the
# user's cache folder the npm packages of bench/apps, such as BullMQ, and Huey from tools/conda/bench.txt.
# With --all everything that any test needs: gcc, Redis, PostgreSQL, PgBouncer, PHP, BusyBox, and from
# tools/conda/kubernetes.txt kube-apiserver, etcd, kubectl, docker-compose, nginx and bubblewrap.
# With --lint also flake8, mypy, phpcs and shellcheck.
# With --format only ruff, which formats Python.
# With --release only the tools that build and test the packages of a release.
# With --machine only what builds and boots the guest of `make test-machine`.
# Quick and silent when everything is there. Debian and its relatives only; elsewhere
# it says what is missing.
set -euo pipefail

race=
bench=
databases=
lint=
case "${1:-}" in
"" | --format | --machine | --release) ;;
--race) race=1 ;;
--lint) lint=1 ;;
--bench) bench=1 databases=1 ;;
--all) race=1 databases=1 ;;
*)
	echo "usage: $0 [--all | --bench | --format | --lint | --machine | --race | --release]" >&2
	exit 2
	;;
esac

# install_needed installs the Debian packages in the array need.
need=()
install_needed() {
	[ ${#need[@]} -gt 0 ] || return 0
	if ! command -v apt-get >/dev/null; then
		echo "missing, and there is no apt-get to install it: ${need[*]}" >&2
		exit 1
	fi
	local root=()
	if [ "$(id -u)" -ne 0 ]; then
		if ! command -v sudo >/dev/null; then
			echo "missing; as root run: apt-get install ${need[*]}" >&2
			exit 1
		fi
		root=(sudo)
	fi
	# Tests start nodes of their own, so it does not matter whether the package may
	# start its service (policy-rc.d, no systemd).
	local install=("${root[@]}" env DEBIAN_FRONTEND=noninteractive
		apt-get -o DPkg::Lock::Timeout=300 -qq -y --no-install-recommends install "${need[@]}")
	echo "installing ${need[*]}" >&2
	if ! "${install[@]}"; then
		"${root[@]}" apt-get -qq update # the usual cause: no package lists yet
		"${install[@]}"
	fi
}

if [ "${1:-}" = --machine ]; then
	PATH=$PATH:/usr/sbin:/sbin
	command -v debootstrap >/dev/null || need+=(debootstrap)
	command -v mke2fs >/dev/null || need+=(e2fsprogs)
	command -v qemu-system-x86_64 >/dev/null || need+=(qemu-system-x86)
	command -v npm >/dev/null || need+=(npm) # goreleaser builds the npm packages along with the .deb
	[ -e /usr/share/keyrings/debian-archive-keyring.gpg ] || need+=(debian-archive-keyring) # Ubuntu lacks it
	install_needed
	exit
fi

# Each file in tools/conda lists the packages of one environment. The file "complete" is a copy of
# the list that was installed; internal/test/testenv ignores an environment until it exists.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/magne-actors
install_conda() ( # LIST PREFIX
	mkdir -p "$cache" || exit
	# Two make targets may run concurrently.
	if command -v flock >/dev/null; then exec 9>"$2.lock" && flock 9; fi
	! cmp -s "$1" "$2/complete" || exit 0
	echo "installing the packages of $1 in $2" >&2
	local action=install
	[ -e "$2/complete" ] || { action=create && rm -rf "$2"; }
	micromamba $action --quiet --yes --prefix "$2" --override-channels --channel conda-forge --file "$1" >&2 &&
		cp "$1" "$2/complete"
)
if [[ ${1:-} = --format || ${1:-} = --release ]]; then
	name=${1#--}
	install_conda "$(dirname "$0")/../tools/conda/$name.txt" "$cache/$name" && exit
	echo "could not install the packages of tools/conda/$name.txt, which needs Linux and micromamba" >&2
	exit 1
fi
for list in "$(dirname "$0")"/../tools/conda/*.txt; do
	[[ $list != */kubernetes.txt || ${1:-} = --all ]] || continue
	[[ $list != */bench.txt || -n $bench ]] || continue
	[[ $list != */format.txt && $list != */release.txt ]] || continue
	prefix=$cache/$(basename "$list" .txt)
	if ! cmp -s "$list" "$prefix/complete" && command -v micromamba >/dev/null && ! install_conda "$list" "$prefix"; then
		echo "micromamba could not install the packages of $list: the tests that need them are skipped" >&2
		[ "${CI:-}" != true ] || exit 1
	fi
done

# rabbitmq-server is in /usr/sbin, which is not on everybody's PATH.
PATH=$PATH:/usr/sbin:/sbin command -v rabbitmq-server >/dev/null || need+=(rabbitmq-server)
# Debian's own Python: one from pyenv does not see Debian's modules.
for module in pika kombu celery django wheel; do
	/usr/bin/python3 -c "import $module" 2>/dev/null || need+=("python3-$module")
done
/usr/bin/python3 -c "import ensurepip" 2>/dev/null || need+=(python3-venv) # for the README's commands
# The SDKs and the examples of worker processes.
for program in python3 bash; do
	command -v "$program" >/dev/null || need+=("$program")
done
command -v node >/dev/null || need+=(nodejs)
command -v npm >/dev/null || need+=(npm)
# macOS finds the user of a connection with lsof, and that code is tested on Linux.
command -v lsof >/dev/null || need+=(lsof)
# The web UI is tested in a browser.
command -v chromium >/dev/null || need+=(chromium)
command -v chromedriver >/dev/null || need+=(chromium-driver)
# systemd-analyze looks at the unit that we ship.
command -v systemd-analyze >/dev/null || need+=(systemd)
if [ -n "$lint" ]; then
	/usr/bin/python3 -c "import flake8, mypy" 2>/dev/null || need+=(python3-flake8 python3-mypy)
	command -v phpcs >/dev/null || need+=(php-cli php-codesniffer)
	command -v shellcheck >/dev/null || need+=(shellcheck)
fi
if [ -n "$race" ] && ! command -v gcc >/dev/null; then
	need+=(gcc libc6-dev)
fi
if [ -n "$bench" ]; then
	/usr/bin/python3 -c "import gevent" 2>/dev/null || need+=(python3-gevent)
fi
if [ -n "$databases" ]; then
	command -v redis-server >/dev/null || need+=(redis-server)
	command -v ip >/dev/null || need+=(iproute2)
	compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || need+=(postgresql)
fi
if [ "${1:-}" = --all ]; then
	PATH=$PATH:/usr/sbin command -v pgbouncer >/dev/null || need+=(pgbouncer)
	command -v php >/dev/null || need+=(php-cli)
	command -v busybox >/dev/null || need+=(busybox)
fi

# Installing the package prometheus would start a service, so only promtool is unpacked from it.
unpack_promtool() (
	mkdir -p "$cache" && work=$(mktemp -d "$cache/promtool.XXXXXX") || exit
	trap 'rm -rf "$work"' EXIT
	cd "$work" && apt-get -qq download prometheus 2>/dev/null || exit
	dpkg-deb --fsys-tarfile ./*.deb | tar -x ./usr/bin/promtool && mv usr/bin/promtool "$cache/promtool"
)
get_promtool() {
	if command -v promtool >/dev/null || [ -x "$cache/promtool" ] || ! command -v apt-get >/dev/null; then return; fi
	echo "unpacking promtool into $cache" >&2
	unpack_promtool && return
	# The usual cause is that the package lists are missing or old.
	local as_root=()
	[ "$(id -u)" -eq 0 ] || as_root=(sudo -n)
	"${as_root[@]}" apt-get -qq update 2>/dev/null && unpack_promtool && return
	echo "could not download the package prometheus (try apt-get update): the test of the alerting rules is skipped" >&2
	[ "${CI:-}" != true ]
}
get_promtool

# This runs last, because it needs npm. The file "complete" is a copy of the installed lock file.
install_bench_packages() {
	local apps prefix=$cache/bench-node
	apps=$(dirname "$0")/../bench/apps
	if [ -z "$bench" ] || cmp -s "$apps/package-lock.json" "$prefix/complete"; then return; fi
	echo "installing the packages of $apps/package.json in $prefix" >&2
	mkdir -p "$prefix"
	cp "$apps/package.json" "$apps/package-lock.json" "$prefix"
	npm ci --prefix "$prefix" --no-audit --no-fund --ignore-scripts >&2
	cp "$apps/package-lock.json" "$prefix/complete"
}

install_needed
install_bench_packages
