#!/usr/bin/env bash
# Runs the tests that need no built binary. Further arguments go to "go test". "make lint" runs vet.
#
#   test.sh usual          all but the long ones
#   test.sh long           also the random searches, and the other tests that take much CPU time
#   test.sh race           all but the heavy ones, with the race detector
#   test.sh race-sample    the concurrent packages with the race detector, the slow ones by a sample
#
# Each test says through package suite in which runs it takes part.
set -euo pipefail
cd "$(dirname "$0")/.."
usage="usage: test.sh usual|long|race|race-sample [FLAGS OF GO TEST]"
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
  # That code would then allocate through calls that the detector does not see, and get false reports.
  export GOEXPERIMENT=nosizespecializedmalloc
  # The detector can crash when two timers of a synctest bubble fire in parallel (golang/go#78156).
  flags=(-cpu 1 -parallel 2 ${flags[@]+"${flags[@]}"})
  # A binary with the detector would sleep for a second before it exits.
  export GORACE="atexit_sleep_ms=0 ${GORACE:-}"
}

# sample PACKAGE... prints a pattern for about the first three tests of each package, and about a fifth of the
# others. That goes by the length of a name, so that a new test does not change which others are chosen.
sample() {
  go test "${build_flags[@]}" -vet=off -list '^Test' "$@" | awk '/^ok/ { seen = 0 } /^Test/ && (++seen <= 3 || length % 5 == 0)' | paste -sd '|' -
}

case $mode in
usual)
  read -ra packages <<<"$(with_tests "${slowest[@]}" ./... | without "$long_package")"
  compile "${packages[@]}"
  SUITE=usual run "${packages[@]}"
  ;;
long)
  read -ra packages <<<"$(with_tests "${slowest[@]}" ./...)"
  compile "${packages[@]}"
  run "${packages[@]}"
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
race-sample)
  use_detector
  # The detector makes these packages take minutes each.
  slow=(./test/scenarios ./reconciler ./cluster ./test/ensemble ./southbound ./northbound ./sidecar/links/pacing ./internal/network/budget)
  read -ra packages <<<"$(with_tests ./cluster/... ./server/... ./southbound/... ./reconciler/internal/... ./sidecar/... \
    ./internal/{auth,network,sleep,telemetry}/... ./northbound/{console,watch} | without "${slow[@]}")"
  compile "${slow[@]}" "${packages[@]}"
  pattern=$(sample "${slow[@]}")
  status=0
  run -run "^($pattern)\$" "${slow[@]}" || status=1
  run "${packages[@]}" || status=1
  exit $status
  ;;
*)
  echo "$usage" >&2
  exit 2
  ;;
esac
