//go:build e2e

package e2e_test

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

func TestDevPingNeedsARoute(t *testing.T) {
	t.Parallel()
	d := process.NewDesk(t, binaries.Path("slim-cp"))
	dev, _ := d.Dev(t, "--groups 2 --topology none")
	if banner := dev.Text(process.Stdout); !strings.Contains(banner, "Messages are simulated") {
		t.Errorf("it does not say that messages are simulated:\n%s", banner)
	}
	wantAtDesk(t, d, `"$CP" status`, 4, "4 of 4 nodes connected, 4 with a sidecar")
	wantAtDesk(t, d, `"$CP" ping group-1/node-1 group-1/node-2`, 0, "10 of 10 answered")
	wantAtDesk(t, d, `"$CP" ping group-1 group-2`, 4, "0 of 10 answered")
	d.Run(t, `"$CP" link add group-1 group-2; "$CP" status --wait`)
	wantAtDesk(t, d, `"$CP" ping group-1 group-2`, 0, "10 of 10 answered")
	d.Run(t, `for r in cp-1 cp-2 cp-3; do "$CP" dev kill $r; done; "$CP" dev start`)
	wantAtDesk(t, d, `"$CP" ping group-2 group-1`, 0, "10 of 10 answered")
}

// twoDepart succeeds once two nodes have departed.
const twoDepart = `for _ in $(seq 120); do "$CP" status | grep ', 2 departed' && exit; sleep 0.5; done; "$CP" node list; exit 1`

// Without links or a sibling, no other node can tell the cluster of the death.
func TestDevNodesKilledWithoutReplicasDepart(t *testing.T) {
	t.Parallel()
	d := process.NewDesk(t, binaries.Path("slim-cp"))
	d.Dev(t, "--groups 2 --topology none")
	d.Run(t, `for each in cp-1 cp-2 cp-3 group-2; do "$CP" dev kill $each; done; "$CP" dev start`)
	d.Run(t, twoDepart)
	wantAtDesk(t, d, `"$CP" dev start group-2; "$CP" ping group-2/node-1 group-2/node-2`, 0, "10 of 10 answered")
}

func TestDevNodesOfAnEarlierRunDepart(t *testing.T) {
	t.Parallel()
	d := process.NewDesk(t, binaries.Path("slim-cp"))
	dev, _ := d.Dev(t, "--groups 1 --data-dir state")
	dev.Terminate(t, commandTime)
	d.Dev(t, "--no-fleet --data-dir state")
	d.Run(t, twoDepart)
}
