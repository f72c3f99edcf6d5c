#!/usr/bin/env bash
# Builds the archives of a release and their checksums into dist, from a clean
# checkout that has the version's tag: the Go tool stamps the tag into the
# program. It tags and uploads nothing.
set -euo pipefail
cd "$(dirname "$0")/.."
version=${1:-}
if ! [[ $version =~ ^[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.]+)?$ ]]; then
	echo "usage: make release VERSION=x.y.z" >&2
	exit 2
fi
if ! grep -qxF "const Number = \"$version\"" internal/version/version.go; then
	echo "internal/version/version.go has another version than $version: change it, then run go test ./internal/version -update" >&2
	exit 1
fi
if ! grep -q "^## \[$version\]" CHANGELOG.md; then
	echo "CHANGELOG.md has no section for $version" >&2
	exit 1
fi
if [ -n "$(git status --porcelain)" ]; then
	echo "the checkout has changes that are not committed" >&2
	exit 1
fi
if [ "$(git describe --exact-match --tags HEAD 2>/dev/null)" != "v$version" ]; then
	echo "HEAD is not tagged v$version" >&2
	exit 1
fi
rm -rf dist
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct) go run ./cmd/magne-actors man dist/man1
for target in ${TARGETS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64}; do
	name=magne-actors-$version-${target/\//-}
	mkdir -p "dist/$name"
	CGO_ENABLED=${CGO_ENABLED:-0} GOFLAGS=${GOFLAGS--trimpath} GOOS=${target%/*} GOARCH=${target#*/} \
		go build -buildvcs=true -ldflags "-s -w" -o "dist/$name/" ./cmd/magne-actors
	git archive HEAD LICENSE README.md CHANGELOG.md docs examples sdk deploy | tar -x -C "dist/$name"
	mkdir "dist/$name/man" && cp -r dist/man1 "dist/$name/man/"
	# Make the archive reproducible: the same commit gives the same bytes.
	tar --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$(git log -1 --format=%ct)" \
		-C dist -cf - "$name" | gzip -n >"dist/$name.tar.gz"
	rm -r "dist/$name"
done
rm -r dist/man1
# npm cannot install a directory of a remote repository, as pip can.
npm pack --silent --pack-destination dist ./sdk/node
(cd dist && sha256sum ./*.tar.gz ./*.tgz | sed 's, \./, ,' >SHA256SUMS && cat SHA256SUMS)
