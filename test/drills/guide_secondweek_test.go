//go:build drills

package drills_test

import (
	"fmt"
	"strings"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/page"
)

// secondWeek does the chores that follow the first day, and restoreOntoNewMachines ends it. Neither edits a
// replica's file.
func (g *guideLab) secondWeek() {
	g.follow("change.md", "Add a user", "Hand out new files", "Check the role")
	g.expectRole("alice", "admin")
	g.expectReader("bob")

	for _, name := range []string{"cp-4", "cp-5"} {
		g.cluster = append(g.cluster, g.addComputer(name, 0))
	}
	g.follow("change.md", "Grow to five replicas")
	g.expectRole("alice", "admin")
	g.expectReader("bob")

	g.follow("change.md", "Remove a user and revoke access", "Hand out new files")
	g.expectLockedOut("alice")

	g.renewCertificates()
	g.expectReader("bob")
	g.expectLockedOut("alice")
}

// as runs a command with an operator's folder, at one replica.
func (g *guideLab) as(operator string, replica *computer, command string) (string, error) {
	return g.try(g.desk, fmt.Sprintf("SLIM_CP_CONTEXTS_FILE=operators/%s/contexts.yaml slim-cp %s --context %[1]s --server %[3]s.example.org:50051",
		operator, command, replica.name))
}

// expectRole waits, since a replica reads its file a moment after the signal.
func (g *guideLab) expectRole(operator, role string) {
	for _, replica := range g.cluster {
		g.await(fmt.Sprintf("the role %s of %s at %s", role, operator, replica.name), func() bool {
			printed, err := g.as(operator, replica, "whoami -o json")
			return err == nil && strings.Contains(strings.ToLower(printed), `"role": "`+role+`"`)
		})
	}
}

func (g *guideLab) expectDenied(operator string, replica *computer, commands ...string) {
	for _, command := range commands {
		if printed, err := g.as(operator, replica, command); err == nil || !strings.Contains(printed, "PERMISSION_DENIED") {
			g.t.Errorf("%s runs %q at %s: %v\n%s", operator, command, replica.name, err, printed)
		}
	}
}

func (g *guideLab) expectReader(operator string) {
	g.expectRole(operator, "reader")
	for _, replica := range g.cluster {
		if printed, err := g.as(operator, replica, "node list"); err != nil || !strings.Contains(printed, "paris") {
			g.t.Errorf("%s cannot read at %s: %v\n%s", operator, replica.name, err, printed)
		}
		g.expectDenied(operator, replica, "group evict paris", "snapshot save stolen.snapshot", "topology apply fleet.yaml")
	}
}

func (g *guideLab) expectLockedOut(operator string) {
	for _, replica := range g.cluster {
		g.await(operator+" is refused at "+replica.name, func() bool {
			_, err := g.as(operator, replica, "node list")
			return err != nil
		})
		g.expectDenied(operator, replica, "node list", "group evict paris")
	}
}

func (g *guideLab) renewCertificates() {
	serial := func(replica *computer) string {
		conn := g.dialTLS(g.desk, replica, guideSouthboundPort, "")
		must.Succeed(g.t, greet(conn))
		return conn.ConnectionState().PeerCertificates[0].SerialNumber.String()
	}
	before := map[*computer]string{}
	for _, replica := range g.cluster {
		before[replica] = serial(replica)
	}
	g.follow("rotate.md", "Rotate certificates, keys and secrets", "Renew certificates")
	g.follow("change.md", "Hand out new files")
	for _, replica := range g.cluster {
		g.await("the new certificate of "+replica.name, func() bool { return serial(replica) != before[replica] })
	}
	g.follow("deploy.md", "Check")
}

// restoreOntoNewMachines loses every replica with its disk. Only the generated directory and a snapshot are left.
func (g *guideLab) restoreOntoNewMachines() {
	g.shell(g.desk, "rm state.snapshot")
	g.follow("backup.md", "Save a snapshot")
	for i, lost := range g.cluster {
		g.cluster[i] = g.replaceComputer(lost)
	}
	g.follow("deploy.md", "2. Copy the folders", "3. Start the replicas")
	for _, block := range page.Section(g.t, "backup.md", "Rebuild a lost cluster") {
		g.enter(g.desk, strings.ReplaceAll(block.Text, "--expect-replicas 3", fmt.Sprint("--expect-replicas ", len(g.cluster))))
	}
	g.shell(g.desk, "slim-cp status --wait --expect-groups hub-a,hub-b,paris; slim-cp ping hub-a paris")

	g.expectReader("bob")
	g.expectLockedOut("alice")
	if status := g.shell(g.desk, "slim-cp cluster status --wait"); strings.Contains(status, "Warning") || !strings.Contains(status, "failure tolerance: 2") {
		g.t.Errorf("after the restore:\n%s", status)
	}
}
