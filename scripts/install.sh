#!/usr/bin/env bash
# install.sh install|uninstall BINARY...
#
# Lays out slim-cp below $DESTDIR$PREFIX: for "make install", the archives and the
# packages. It touches neither the configuration nor a running service.
set -euo pipefail
shopt -s nullglob
cd "$(dirname "$0")/.."
umask 022

prefix=${PREFIX:-/usr/local}
# The prefix goes into the unit, where other characters have a meaning.
[[ $prefix =~ ^/[A-Za-z0-9/._+-]*$ ]] || { echo "install.sh: PREFIX must be an absolute path of letters, digits and /._+-" >&2; exit 2; }
root=${DESTDIR:-}$prefix
units=$root/lib/systemd/system

# put MODE DIRECTORY FILE...
put() {
  [ $# -gt 2 ] || return 0
  mkdir -p "$root/$2"
  install -m "$1" "${@:3}" "$root/$2"
}

case $1 in
install)
  for binary in "${@:2}"; do
    [ -x "$binary" ] || { echo "install.sh: there is no $binary: run \"make all\" first" >&2; exit 1; }
  done
  put 755 bin "${@:2}"
  while read -r page; do
    put 644 "share/man/man${page##*.}" "$page"
  done < <(find bin/man -type f -name '*.[1-8]' 2>/dev/null)
  put 644 share/doc/slim-cp LICENSE README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md
  put 644 share/doc/slim-cp/docs docs/*.{md,svg}
  put 644 share/doc/slim-cp/docs/cli docs/cli/*.md
  put 644 share/doc/slim-cp/docs/internals docs/internals/*.md
  put 644 share/doc/slim-cp/docs/images docs/images/*
  put 644 share/doc/slim-cp/examples deploy/systemd/slim-cp.yaml deploy/proxy/*
  put 644 lib/sysusers.d deploy/systemd/slim-cp.conf
  put 644 share/doc/slim-cp/examples/node deploy/node/*.yaml
  put 644 share/doc/slim-cp/examples/node/kubernetes deploy/node/kubernetes/*.yaml
  mkdir -p "$units"
  for unit in deploy/systemd/*.service; do
    sed "s|/usr/local/bin/|${prefix%/}/bin/|" "$unit" >"$units/${unit##*/}"
  done
  ;;
uninstall)
  for name in "${@:2}"; do
    rm -f "$root/bin/$name" "$root"/share/man/man?/"$name"{,[.-]*}.[1-8]
  done
  rm -rf "$root/share/doc/slim-cp" "$root/lib/sysusers.d/slim-cp.conf" "$units"/slim-cp{,-sidecar,-node}.service
  ;;
*) echo "usage: install.sh install|uninstall BINARY..." >&2; exit 2 ;;
esac
