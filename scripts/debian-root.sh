#!/usr/bin/env bash
# Builds the files of a small Debian with systemd once for this machine, from its package
# sources, and prints the name of the archive. Needs root and mmdebstrap.
set -euo pipefail

suite=$(. /etc/os-release && echo "$VERSION_CODENAME")
file=${XDG_CACHE_HOME:-$HOME/.cache}/slim-cp/debian/$suite.tar

if [ ! -e "$file" ]; then
  sources=/etc/apt/sources.list.d/debian.sources
  [ -e $sources ] || sources=/etc/apt/sources.list
  mkdir -p "${file%/*}"
  mmdebstrap --quiet --variant=essential --include=systemd,procps,mount --format=tar \
    --aptopt="$(apt-config dump Acquire)" "$suite" "$file.new" $sources >&2
  mv "$file.new" "$file"
fi
echo "$file"
