#!/usr/bin/env bash
# "make test": every test that needs no built binary, with the race detector if there is a C
# compiler. Arguments are passed to "go test". "make lint" runs vet.
set -euo pipefail
cd "$(dirname "$0")/.."
go_test=(go test -vet=off -timeout 30m "$@")
# A binary with the race detector would sleep for a second before it exits.
export GORACE="atexit_sleep_ms=0 ${GORACE:-}"

# Each line has a package with tests, and all that these link.
tests=$(go list -test -f '{{if eq .Name "main"}}{{.ImportPath}} {{join .Deps " "}} {{end}}' ./... | sed -n 's/^\([^ ]*\)\.test /\1 /p')
read -ra bubbles <<<"$(awk '/ testing\/synctest / {print $1}' <<<"$tests" | xargs)"
read -ra others <<<"$(awk '!/ testing\/synctest / {print $1}' <<<"$tests" | xargs)"

if ! command -v "${CC:-gcc}" >/dev/null; then
  echo "no C compiler: testing without the race detector"
  CGO_ENABLED=0 exec "${go_test[@]}" -p 4 "${bubbles[@]}" "${others[@]}"
fi

# The detector leaves out the accesses of hashicorp/raft's own code: up to 1.8.0,
# updateLastAppended reads a peer's id without the lock under which startStopReplication
# writes the same id again when the peer's address changes.
race=(-race -gcflags=github.com/hashicorp/raft=-race=false)

# The tests that call suite.Heavy skip themselves under the detector, and run without it.
read -ra files <<<"$(grep -rl --include='*.go' --exclude-dir=node_modules 'suite\.Heavy(' . | xargs)"
heavy=$(awk -F '[ (]' '/^func / {name = $2} /suite\.Heavy\(/ {
  if (name !~ /^Test/) { print FILENAME ": suite.Heavy is called outside a test function" >"/dev/stderr"; exit 1 }
  print name }' "${files[@]}" | paste -sd '|' -)
read -ra heavy_packages <<<"$(printf '%s\n' "${files[@]%/*}" | sort -u | xargs)"

# Many tests wait for elections, so the three runs go side by side. Packages with synctest
# bubbles get one processor: the detector of Go 1.26 crashes when two timers of a bubble
# fire in parallel (golang/go#78156).
"${go_test[@]}" "${race[@]}" -p 3 -cpu 1 -parallel 2 "${bubbles[@]}" &
"${go_test[@]}" "${race[@]}" -p 1 "${others[@]}" &
"${go_test[@]}" -p 1 -run "^($heavy)\$" "${heavy_packages[@]}" &
status=0
for job in $(jobs -p); do wait "$job" || status=1; done
exit $status
