#!/usr/bin/env bash
# Builds one of upstream's programs once for this machine, and prints its path. A build takes a quarter of an
# hour or more. Needs Rust, a C++ compiler, cmake and libclang.
set -euo pipefail

program=${1:?usage: upstream.sh slim|slim-control-plane}
# The published figures are of this release. It is not the one that the guides name.
version=3.4.6
dir=${XDG_CACHE_HOME:-$HOME/.cache}/slim-cp/upstream/$version

# The two programs share most of their dependencies.
[ -x "$dir/bin/$program" ] || cargo install --locked --root "$dir" --target-dir "$dir/target" "agntcy-$program@$version" >&2
echo "$dir/bin/$program"
