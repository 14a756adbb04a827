#!/usr/bin/env bash
# bench.sh [NAME[/CASE]] [FLAGS]
#
# Runs one benchmark. CASE is a pattern that selects among its cases, and the flags go to "go test".
# With "-before DIR", an absolute path, these also print ratios to the binaries there: scale,
# commands, followers, idle, links, calls, first and clients.
#
#   (no name)    time and memory of the hot paths
#   scale        what fleets of up to 10,000 nodes cost, and churn
#   commands     each command and each request of the console, with 5 and with 200 sites; needs GNU time
#   soak         30 minutes of churn, in which heap, goroutines and disk must level off
#   followers    how soon a follower is ready after 20 s away, and has a change
#   long         ten minutes of full load with each of the timings: no election that nobody asked for
#   slow-disks   the time until a change succeeds after the leader is killed, with slow syncs, beside etcd
#   idle         the CPU time and bytes of three idle replicas, beside etcd; as root, with nft
#   upstream     a restart, a cold start and a new route, beside upstream's control plane; needs Rust once
#   links        a link of real nodes: with mTLS by the sidecar or the node, with the guard, with single threads;
#                its cases are before, tls, guard and threads
#   outboxes     the memory of a hub's sidecar with 200 links, of which 20 are stalled; its cases are
#                unlimited and, as root, 512MiB and 128MiB
#   calls        the time of a real application's call to another site, beside that of its path; as root
#   first        a new real client's time to its first answer, with replicas 80 ms away; as root
#   clients      how long new real clients wait when the leader goes; as root
#   channels     what 1,000 ended channels cost real nodes and the leader; as root
set -euo pipefail
cd "$(dirname "$0")/.."
IFS=/ read -r name case <<<"${1:-}"
flags=("${@:2}")

# run BENCHMARK ARGUMENTS... runs a benchmark once.
run() {
  go test -run '^$' -bench "^Benchmark$1\$${case:+/$case}" -benchtime 1x -timeout 0 "${@:2}" ${flags[@]+"${flags[@]}"}
}

case $name in
links | first | clients | channels | upstream) make venv ;;
calls) make venv venv-sdk ;;
idle | slow-disks) PATH=$(scripts/deploy-tools.sh etcd) ;;
esac

case $name in
"") go test -run '^$' -bench . -benchmem -timeout 30m ./... ${flags[@]+"${flags[@]}"} ;;
scale) run Scale -tags e2e ./test/scale ;;
commands) run Commands -tags e2e ./test/scale ;;
soak) run Soak -tags e2e ./test/scale ;;
followers) run 'Follower.*' ./test/load ;;
long) run SteadyLeadership ./test/load -steady.time 10m ;;
slow-disks) run SlowDisks ./test/load -etcd etcd ;;
idle) run Idle -tags e2e -exec "unshare -n sh -c 'ip link set lo up && exec \"\$@\"' -" ./test/load -etcd etcd ;;
upstream)
  program=$(scripts/upstream.sh slim-control-plane)
  run Upstream -tags interop ./test/interop -releases 3 -upstream "$program"
  ;;
links) run Links -tags e2e ./test/scale ;;
outboxes) run Outboxes -tags e2e ./test/scale ;;
calls) run Calls -tags drills ./test/drills ;;
first) run FirstAnswer -tags drills ./test/drills ;;
clients) run NewClients -tags drills ./test/drills ;;
channels) run EndedChannels -tags drills -v ./test/drills ;;
*)
  printf 'bench.sh: unknown name "%s": accepted:\n%s\n' "$name" "$(sed -n 's/^#  //p' scripts/bench.sh)" >&2
  exit 2
  ;;
esac
