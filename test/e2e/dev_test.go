//go:build e2e

package e2e_test

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

func TestDevAsPrinted(t *testing.T) {
	t.Parallel()
	process.TryDev(t, binaries.Path("slim-cp"))
}

// wantAtDesk checks a script's exit code, and that one of its streams has a text.
func wantAtDesk(t *testing.T, d *process.Desk, script string, code int, text string) {
	t.Helper()
	if got, stdout, stderr := d.Try(t, script); got != code || !containsAll(stdout+stderr, []string{text}) {
		t.Errorf("%s: exit code %d, want %d and %q\n%s%s", script, got, code, text, stdout, stderr)
	}
}

func TestDevIsFoundOnlyIfNothingElseIsMeant(t *testing.T) {
	t.Parallel()
	d := process.NewDesk(t, binaries.Path("slim-cp"))
	first, _ := d.Dev(t, "--groups 3 --topology star")
	if code, stdout, stderr := d.Try(t, `"$CP" link list -o name`); code != 0 || strings.Count(stdout, "\n") != 2 || stderr != "" {
		t.Errorf("exit code %d\n%s%s", code, stdout, stderr)
	}
	// Whoever changes something learns once which cluster that was.
	for _, command := range []string{"cluster remove cp-9", "node list -o wide"} {
		if _, _, stderr := d.Try(t, `"$CP" `+command); strings.Count(stderr, "Using the dev cluster on port 14050, since no server is set and 127.0.0.1:50051 refuses\n") != 1 {
			t.Errorf("%s says %q", command, stderr)
		}
	}
	wantAtDesk(t, d, `"$CP" explain link group-2 group-3`, 4, "is not needed: messages go through group-1")
	wantAtDesk(t, d, `"${CP%-cp}ctl" controller node list`, 0, "6 node(s)")
	wantAtDesk(t, d, `"$CP" status --server 127.0.0.1:50051`, 1, "at 127.0.0.1:50051: UNAVAILABLE")
	wantAtDesk(t, d, `SLIM_CP_SERVER=127.0.0.1:9 "$CP" status`, 1, "at 127.0.0.1:9: UNAVAILABLE")
	wantAtDesk(t, d, `export SLIM_CP_CONTEXTS_FILE=contexts; "$CP" context add c --server 127.0.0.1:9; "$CP" context use c; "$CP" status`, 1, "at 127.0.0.1:9: UNAVAILABLE")
	wantAtDesk(t, d, `trap 'chmod 700 "$TMPDIR"/*' EXIT; chmod 770 "$TMPDIR"/*; "$CP" status`, 1, "at 127.0.0.1:50051: UNAVAILABLE")
	wantAtDesk(t, d, `"$CP" dev --port 14050`, 1, "address already in use")
	wantAtDesk(t, d, `"$CP" dev kill cp-9`, 1, `"cp-9" not found among cp-1, cp-2, cp-3 and the simulated groups and nodes; start or stop a real node yourself`)

	// A second cluster takes other ports, and its commands say which one they mean.
	second, commands := d.Dev(t, "--groups 1")
	wantAtDesk(t, d, commands[0], 0, "2 node(s)")
	for _, command := range commands[2:] {
		d.Run(t, command)
	}
	if running := process.Running(process.ReplicaPids(first)); running != 3 {
		t.Errorf("the commands of the second cluster have left %d replicas of the first", running)
	}
	second.Terminate(t, commandTime)
	wantAtDesk(t, d, `"$CP" audit list`, 0, "join cluster replica=cp-3")

	d.Start(t, `"$CP" serve`).WaitStdout(t, process.StartedLine, commandTime)
	if _, stdout, stderr := d.Try(t, `"$CP" node list`); !strings.HasPrefix(stdout, "0 node(s)") || stderr != "" {
		t.Errorf("with a replica at the default address:\n%s%s", stdout, stderr)
	}
	wantAtDesk(t, d, `"$CP" segment add shop`, 2, "--server 127.0.0.1:50051 for the replica")
	wantAtDesk(t, d, `"$CP" segment add shop --server 127.0.0.1:50051`, 0, "shop")
}

func TestDevThatIsKilledLeavesOnlyItsDataDirectory(t *testing.T) {
	t.Parallel()
	d := process.NewDesk(t, binaries.Path("slim-cp"))
	dev, _ := d.Dev(t, "--data-dir 'my state' --groups 2 --topology none --port 15000")
	d.Run(t, `"$CP" link add group-1 group-2`)
	wantAtDesk(t, d, `"$CP" dev --data-dir 'my state'`, 1, "may be running already")
	wantAtDesk(t, d, `"$CP" dev kill cp-1; "$CP" dev kill`, 0, "too few replicas run for a quorum")
	wantAtDesk(t, d, `"$CP" dev start cp-1`, 0, "Started cp-1; cp-")
	dev.Kill(t)
	observer.Eventually(t, "the replicas have ended", func(context.Context) error {
		if running := process.Running(process.ReplicaPids(dev)); running > 0 {
			return fmt.Errorf("%d run", running)
		}
		// The restarted replica has another process id, and a process closes its ports only with its last thread.
		if open := d.Run(t, `ss -Hltn 'sport >= :15000 and sport <= :15013'`); open != "" {
			return fmt.Errorf("ports are open:\n%s", open)
		}
		return nil
	})
	wantAtDesk(t, d, `"$CP" status`, 1, "at 127.0.0.1:50051: UNAVAILABLE")
	wantAtDesk(t, d, `"$CP" dev kill`, 1, "no dev cluster runs")

	dev, _ = d.Dev(t, "--data-dir 'my state'")
	wantAtDesk(t, d, `"$CP" status --wait`, 0, "4 of 4 nodes connected, 4 with a sidecar, 1 of 1 links")
	wantAtDesk(t, d, `"$CP" link remove group-1 group-2`, 0, "port 15000")
	dev.Terminate(t, commandTime)
	if left := d.Run(t, `ls -A "$TMPDIR"`); left != "" {
		t.Errorf("there is still %s", left)
	}
}

func TestDevUnderNohupOutlivesItsTerminal(t *testing.T) {
	t.Parallel()
	d := process.NewDesk(t, binaries.Path("slim-cp"))
	dev := d.Start(t, `nohup "$CP" dev --groups 1`)
	dev.WaitStdout(t, "Ctrl-C stops", commandTime)
	dev.Signal(t, syscall.SIGHUP)
	wantAtDesk(t, d, `"$CP" dev kill; "$CP" dev start; "$CP" status --wait`, 0, "2 of 2 nodes connected")
	dev.Terminate(t, commandTime)
}

func TestDevRefusesBadInput(t *testing.T) {
	t.Parallel()
	d := process.NewDesk(t, binaries.Path("slim-cp"))
	d.Run(t, `echo 'topology: {links: 7}' > bad.yaml`)
	wantAtDesk(t, d, `"$CP" dev --groups 0`, 2, "accepted are 1 to")
	wantAtDesk(t, d, `"$CP" dev --port 65535`, 2, "accepted are 1 to")
	wantAtDesk(t, d, `"$CP" dev --groups 2 --no-fleet`, 2, "--no-fleet simulates none")
	wantAtDesk(t, d, `"$CP" dev --topology msh`, 2, "mesh, star, none")
	wantAtDesk(t, d, `"$CP" dev --topology bad.yaml`, 1, "topology.links")
	wantAtDesk(t, d, `"$CP" dev --topology bad.yaml`, 1, "Error: /") // Each problem has its own line, which names the file.
	wantAtDesk(t, d, `"$CP" dev --data-dir .`, 1, "holds other files")
	if left := d.Run(t, `ls -A "$TMPDIR"; ls -A`); left != "bad.yaml\n" {
		t.Errorf("there is %s", left)
	}
}
