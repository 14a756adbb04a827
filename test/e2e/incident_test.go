//go:build e2e

package e2e_test

import (
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// An operator is paged for a site that is down, and not for a node whose group still serves.
func TestStatusIsAVerdictToPageOn(t *testing.T) {
	t.Parallel()
	desk := process.NewDesk(t, binaries.Path("slim-cp"))
	desk.Dev(t, "--groups 4")
	desk.Run(t, `set -ex
		"$CP" whoami | grep 'Role:  admin'
		# The group still serves only if the node's one service has another instance.
		"${CP%cp}node" ctl --control "$TMPDIR"/*/fleet.sock announce group-1/node-1 org/group-1/app-2/11111111-1111-4111-8111-111111111111
		"$CP" dev kill group-1/node-2
		for _ in $(seq 200); do "$CP" status --wait --strict | grep ': 7 of 8 nodes connected, 1 departed' && break; sleep 0.1; done
		"$CP" status --strict

		"$CP" dev kill group-3 | grep 'Killed group-3/node-1, group-3/node-2'
		for _ in $(seq 200); do "$CP" status --wait | grep '3 departed' && break; sleep 0.1; done
		"$CP" status | grep '^Messages are lost: 5 of 8 nodes connected, 3 departed, 5 with a sidecar, 3 of 6 links applied'
		"$CP" status | grep -m 1 '^  [^ ]' | grep 'group group-3 is down: 2 nodes, 3 links, [1-9]'
		test "$("$CP" status | grep -c group-3)" = 1
		test "$("$CP" status --strict > /dev/null || echo $?)" = 4
		"$CP" explain route org/group-3/app-1 group-2 | tr -s '\n ' ' ' | grep 'announced it last, and has been down for [0-9]*s'

		"$CP" debug bundle bundle.tar.gz
		test "$(tar -tf bundle.tar.gz | grep -cE '/(events|audit|fleet-configuration).json')" = 3

		"$CP" dev start group-3
		"$CP" status --wait --strict`)
}
