#!/usr/bin/env bash
# Runs the tests that need no built binary. Further arguments go to "go test". "make lint" runs vet.
#
#   test.sh plain          all but the long ones, once
#   test.sh short-sample   with -short, the files of tests in which that flag does more than skip
#   test.sh long           the random searches, and the other tests that take much CPU time
#   test.sh pairs          those of hub failover, with sites of two pods
#   test.sh race           all but the heavy ones, with the race detector
#   test.sh race-sample    the concurrent packages with the race detector, the slow ones by a sample
set -euo pipefail
cd "$(dirname "$0")/.."
usage="usage: test.sh plain|short-sample|long|pairs|race|race-sample [FLAGS OF GO TEST]"
mode=${1:?$usage}
shift
flags=("$@")
build_flags=()

# The property tests draw the same cases in every run, unless SEED names others. The cache of
# "go test" does not see that variable.
export RAPID_SEED=${SEED:-1}
[[ -z ${SEED:-} ]] || flags=(-count=1 "$@")
# The linker and the tests spend much of their time collecting garbage.
export GOGC=${GOGC:-300}

# All tests of this package are long, since they run whole replicas in real time.
long_package=./test/ensemble
# These packages start first, or they would end alone.
slowest=(./fsm "$long_package" ./cluster ./test/scenarios)

# with_tests PATTERN... lists the packages that have tests, each once and in the order of the
# patterns. "go test" would also compile the others, and one of them links SQLite.
with_tests() {
  go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' "$@" | xargs
}

# without PACKAGE... takes packages out of such a list.
without() {
  xargs -n 1 | grep -vxFf <(go list "$@") | xargs
}

# compile PACKAGE... fills the build cache, so that no compiler starves a test with real elections.
compile() {
  local list=(go list ${build_flags[@]+"${build_flags[@]}"} -test -export -f '{{""}}') total
  # The dry run has a heading for each package that the cache lacks, dependencies included.
  total=$("${list[@]}" -n "$@" 2>&1 | grep -cE '^# [^ ]+$') || true
  ((total == 0)) || echo "compiling $total packages, which takes some minutes the first time"
  # A compiler is short-lived, so it need collect no garbage unless its package is very large.
  GOGC=off GOMEMLIMIT=${GOMEMLIMIT:-768MiB} "${list[@]}" -v "$@" 2>&1 | show_progress "$total"
  echo "running the tests of $# packages; each is printed when it and those before it have ended"
}

# show_progress TOTAL shortens the compiler's list of packages to one every ten seconds, and passes errors on.
show_progress() {
  local line count=0 shown=$SECONDS package='^[^ :#]+( \[[^ ]+\])?$'
  while IFS= read -r line; do
    if [[ ! $line =~ $package ]]; then
      echo "$line"
    elif ((++count && SECONDS - shown >= 10)); then
      echo "  $SECONDS s: package $count of $1, ${line%% *}"
      shown=$SECONDS
    fi
  done
}

# Many tests wait for elections, so more packages run side by side than two processors would suggest.
run() {
  go test ${build_flags[@]+"${build_flags[@]}"} -vet=off -timeout 60m -p 4 "$@" ${flags[@]+"${flags[@]}"} | tee -a "$output"
}

# repeat_failures prints the failed tests and packages again, since their logs have scrolled away by the end.
repeat_failures() {
  local failures
  failures=$(grep -aE $'^( *--- FAIL: |panic: |FAIL\t)' "$output") || return 0
  printf '\nThese failed; "go test PACKAGE -run TEST" repeats one:\n%s\n' "$failures"
}

output=$(mktemp)
trap 'repeat_failures; rm -f "$output"' EXIT

use_detector() {
  # The detector leaves out the accesses of hashicorp/raft's own code: up to 1.8.0,
  # updateLastAppended reads a peer's id without the lock under which startStopReplication
  # writes the same id again when the peer's address changes.
  build_flags=(-race -gcflags=github.com/hashicorp/raft=-race=false)
  # The detector of Go 1.26 crashes when two timers of a synctest bubble fire in parallel (golang/go#78156).
  flags=(-cpu 1 -parallel 2 ${flags[@]+"${flags[@]}"})
  # A binary with the detector would sleep for a second before it exits.
  export GORACE="atexit_sleep_ms=0 ${GORACE:-}"
}

# sample prints a pattern for the first test of each file, since a file has one subject.
sample() {
  grep -h -m 1 -oE '^func Test[A-Za-z0-9_]+' "$@" | cut -d ' ' -f 2 | paste -sd '|' -
}

# calling PATTERN FILE... prints a pattern for the tests that have a matching line.
calling() {
  awk -F '[ (]' -v call="$1" '/^func / { name = $2 } $0 ~ call && name ~ /^Test/ { print name }' "${@:2}" | paste -sd '|' -
}

case $mode in
plain)
  read -ra packages <<<"$(with_tests "${slowest[@]}" ./... | without "$long_package")"
  compile "${packages[@]}"
  SKIP_LONG_TESTS=1 run "${packages[@]}"
  ;;
race)
  use_detector
  read -ra packages <<<"$(with_tests "${slowest[@]}" ./... | without ./cluster)"
  compile ./cluster "${packages[@]}"
  status=0
  # This package runs up to twenty replicas on one processor. With the detector and only a third of
  # that processor, their dials time out again and again, and no election ends.
  run ./cluster || status=1
  run "${packages[@]}" || status=1
  exit $status
  ;;
short-sample)
  read -ra files <<<"$(grep -rlE --include='*_test.go' --exclude-dir={bin,venv,node_modules} 'pgregory.net/rapid|testing.Short[(]' . | xargs)"
  read -ra packages <<<"$(with_tests "${files[@]%/*}")"
  compile "${packages[@]}"
  run -short -run "^($(calling '^func' "${files[@]}"))\$" "${packages[@]}"
  ;;
long)
  read -ra files <<<"$(grep -rlF --include='*_test.go' --exclude-dir={bin,venv,node_modules} 'suite.Long(t)' . | xargs)"
  read -ra packages <<<"$(with_tests "${slowest[@]}" "${files[@]%/*}")"
  compile "${packages[@]}"
  run -run "^($(calling 'suite.Long[(]t' "${files[@]}")|$(calling '^func' "$long_package"/*_test.go))\$" "${packages[@]}"
  ;;
pairs)
  run ./test/scenarios -run "^($(calling 'with(EachShape|HeldDownHub)[(]t,' test/scenarios/*_test.go))\$" -pairs
  ;;
race-sample)
  use_detector
  # The detector makes these packages take minutes each.
  slow=(./test/scenarios ./reconciler ./cluster ./test/ensemble ./southbound ./northbound ./sidecar/links/pacing ./internal/network/budget)
  read -ra packages <<<"$(with_tests ./cluster/... ./server/... ./southbound/... ./reconciler/internal/... \
    ./sidecar/... ./internal/network/admin ./internal/auth/... ./northbound/console ./internal/telemetry/logging ./internal/auth/spire ./northbound/watch | without "${slow[@]}")"
  compile "${slow[@]}" "${packages[@]}"
  files=() status=0
  for folder in "${slow[@]}"; do files+=("$folder"/*_test.go); done
  run -run "^($(sample "${files[@]}"))\$" "${slow[@]}" || status=1
  run "${packages[@]}" || status=1
  exit $status
  ;;
*)
  echo "$usage" >&2
  exit 2
  ;;
esac
