#!/usr/bin/env bash
# release.sh files|image COMMAND...
#
# "files" writes a release to $DIST/$VERSION. It needs GNU tar, nfpm, syft and helm.
# "image" builds the container image $IMAGE. Neither publishes anything. Both end by saying
# whether the Go that has built the binaries has known vulnerabilities.
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022

commands=("${@:2}")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The version is the tag of the commit, or else a pre-release of the chart's version.
default_version() {
  git describe --tags --match 'v[0-9]*' --exact-match --dirty 2>/dev/null ||
    echo "$(sed -n 's/^version: //p' deploy/helm/slim-cp/Chart.yaml)-dev.$(git rev-list --count HEAD).g$(git describe --always --exclude '*' --dirty=.dirty)"
}
version=${VERSION:-$(default_version)}
version=${version#v}
[[ $version =~ ^[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?$ ]] ||
  { echo "release.sh: version \"$version\": accepted: like 1.2.3 or 1.2.3-rc.1" >&2; exit 2; }

# Files carry the time of the commit, so that a second build gives the same bytes.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
export SOURCE_DATE_EPOCH

# build OS ARCH DIRECTORY makes binaries that need no C library.
build() {
  CGO_ENABLED=0 GOOS=$1 GOARCH=$2 go build -trimpath -ldflags "-s -w -X main.version=v$version" -o "$3/" "${commands[@]/#/./cmd/}"
}

# archive NAME BINARIES: its content unpacks into /usr/local.
archive() {
  DESTDIR=$work/archive PREFIX=/usr/local scripts/install.sh install "$2"/*
  mv "$work/archive/usr/local" "$work/archive/$1"
  tar -C "$work/archive" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -c "$1" |
    gzip -n >"$work/out/$1.tar.gz"
}

# deb NAME BINARIES ARCH
deb() {
  local root=$work/deb-$3
  DESTDIR=$root PREFIX=/usr scripts/install.sh install "$2"/*
  find "$root" -path '*/share/man/*' -type f -exec gzip -9n {} +
  mv "$root/usr/share/doc/slim-cp/"{LICENSE,copyright}
  sed -i 's/](LICENSE)/](copyright)/' "$root/usr/share/doc/slim-cp/README.md"
  find "$root" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +
  ROOT=$root ARCH=$3 VERSION=$version nfpm package --config deploy/deb/nfpm.yaml --target "$work/out/$1.deb" >/dev/null
}

files() {
  local platform os arch name out=${DIST:-dist}/$version
  mkdir "$work/out"
  for platform in ${PLATFORMS:-linux/amd64 linux/arm64 darwin/arm64}; do
    os=${platform%/*} arch=${platform#*/}
    name=slim-cp_${version}_${os}_$arch
    build "$os" "$arch" "$work/$name"
    archive "$name" "$work/$name"
    [ "$os" != linux ] || deb "$name" "$work/$name" "$arch"
    SYFT_CHECK_FOR_APP_UPDATE=false SYFT_GOLANG_SEARCH_LOCAL_MOD_CACHE_LICENSES=true SYFT_GOLANG_LOCAL_MOD_CACHE_DIR=$(go env GOMODCACHE) \
      syft scan "dir:$work/$name" --source-name slim-cp --source-version "$version" --output "spdx-json=$work/out/$name.spdx.json"
  done
  helm package deploy/helm/slim-cp deploy/helm/slim-site --version "$version" --app-version "$version" --destination "$work/out" >/dev/null
  (cd "$work/out" && sha256sum slim-* >SHA256SUMS)
  mkdir -p "${out%/*}"
  rm -rf "$out"
  mv "$work/out" "$out"
  ls -d "$out"/*
}

image() {
  local arch=${ARCH:-$(go env GOARCH)} bundle
  for bundle in "${CA_BUNDLE:-}" /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt /etc/ssl/cert.pem; do
    [ -z "${CA_BUNDLE:-}" ] && [ ! -r "$bundle" ] || break
  done
  mkdir -p "$work/root/etc/ssl/certs" "$work/state"
  mkdir -m 1777 "$work/root/tmp"
  mkdir -m 700 "$work/state/slim-cp"
  install -m 644 "$bundle" "$work/root/etc/ssl/certs/ca-certificates.crt"
  install -m 644 LICENSE "$work/root"
  build linux "$arch" "$work/root/usr/local/bin"
  docker build --file deploy/docker/Dockerfile --platform "linux/$arch" --build-arg "VERSION=$version" --tag "${IMAGE:-slim-cp}" "$work"
}

# The binaries contain Go's library, so its vulnerabilities ship with them. The check needs the
# module proxy and Python, and a build without them is still of use.
check_go() {
  scripts/vuln.sh go >&2 || echo "WARNING: cannot tell whether $(go env GOVERSION) has known vulnerabilities" >&2
}

case $1 in
files | image) "$1"; check_go ;;
*) echo "usage: release.sh files|image COMMAND..." >&2; exit 2 ;;
esac
