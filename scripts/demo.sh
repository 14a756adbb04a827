#!/usr/bin/env bash
# A tour of a dev cluster. The leader is killed, then all replicas, and the fleet goes on; a site
# dies, and messages take a detour; a saved state is restored, and the fleet follows. Succeeds
# only if everything that it checks on the way holds. Needs the binaries ("make build").
set -euo pipefail
cd "$(dirname "$0")/.."
unset "${!SLIM_CP_@}"
PATH=$PWD/bin:$PATH
dir=$(mktemp -d)

slim-cp dev --groups 4 -o json >"$dir/cluster" &
dev=$!
trap 'kill $dev; wait $dev; rm -rf "$dir"' EXIT
trap 'exit 130' INT TERM

heading() { printf '\n== %s\n\n' "$*"; }
fail() { echo "FAILED: $*" >&2; exit 1; }
show() { echo "\$ $*"; "$@"; echo; }
# field NAME prints the values of a field in the cluster's description.
field() { sed -nE "s/^ *\"$1\": \"?([^\",]*)\"?,?\$/\\1/p" "$dir/cluster"; }
ctl() { slim-node ctl --control "$(field fleet_socket)" "$@"; }
matrix() { ctl matrix --wait 30s && echo; }
link_ids() { slim-cp link list -o name | sort; }

# eventually COMMAND... repeats a command until it succeeds.
eventually() {
  local end=$((SECONDS + 60))
  until "$@" >/dev/null 2>&1; do
    if [ $SECONDS -ge $end ] || ! kill -0 $dev; then fail "$*"; fi
    sleep 0.1
  done
}

# apply LINKS makes them the topology.
apply() {
  echo "topology: {links: $1}" | tee "$dir/topology.yaml"
  slim-cp topology apply --config "$dir/topology.yaml" --force >/dev/null
  show slim-cp status --wait
}

eventually grep -q '^}' "$dir/cluster"
SLIM_CP_SERVER=$(field server | paste -sd, -)
export SLIM_CP_SERVER SLIM_CP_CONTEXTS_FILE=/dev/null

heading "Three replicas and four groups of two nodes with sidecars. Who reaches how many names of whom?"
echo "Nodes and messages are simulated; replicas and sidecars are real."
show slim-cp cluster status
matrix
show slim-cp ping group-1 group-2

heading "The leader is killed (SIGKILL), and its sidecars move to the other replicas"
before=$(link_ids)
show slim-cp dev kill --port "$(field port)"
matrix
show slim-cp status --wait
[ "$(link_ids)" = "$before" ] || fail "links were replaced"
echo "No link was replaced."
show slim-cp cluster status

heading "Without it, an operator makes group-3 and group-4 hubs. Then it comes back"
apply '[{group: group-3, neighbors: ["*"]}, {group: group-4, neighbors: ["*"]}]'
show slim-cp dev start --port "$(field port)"
matrix

heading "All replicas are killed. The sidecars hold the nodes, and messages go on"
show slim-cp status --wait
before=$(link_ids)
for replica in cp-1 cp-2 cp-3; do show slim-cp dev kill $replica --port "$(field port)"; done
if slim-cp cluster status --timeout 2s >/dev/null 2>&1; then fail "a replica still answers"; fi
# These checks do not wait for a repair, so that one lost message fails the tour.
for _ in $(seq 10); do
  ctl matrix >/dev/null || fail "messages are lost without replicas"
  sleep 0.2
done
ctl matrix

heading "The replicas come back"
show slim-cp dev start --port "$(field port)"
show slim-cp status --wait
[ "$(link_ids)" = "$before" ] || fail "links were replaced"
echo "No link was replaced."
show slim-cp ping group-1 group-2

way() { slim-cp explain route org/group-2/app-1 group-1; }
hub=$(way | sed -n 's/.* go group-1 → \(group-[34]\) → group-2$/\1/p')
[ -n "$hub" ] || fail "group-1 does not reach group-2 through one hub"
heading "group-1 reaches group-2 through $hub. That site dies, and messages take a detour"
for node in 1 2; do ctl kill "$hub/node-$node"; done
matrix
eventually way
show slim-cp explain route org/group-2/app-1 group-1

heading "The site comes back"
for node in 1 2; do ctl start "$hub/node-$node"; done
matrix

heading "The state is saved. Then an operator's mistake cuts off group-1"
show slim-cp snapshot save "$dir/state.snapshot"
apply '[{group: group-3, neighbors: [group-2, group-4]}]'
if ctl matrix >"$dir/matrix" 2>/dev/null; then fail "group-1 is not cut off"; fi
head -n 5 "$dir/matrix"

heading "The saved state is restored, while everything runs"
show slim-cp snapshot restore "$dir/state.snapshot"
matrix
show slim-cp status --wait

heading "Everything held, after $SECONDS s"
