//go:build disks

package disks_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/disks/internal/judge"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/syncs"
)

const (
	repairName = "repair.json"
	// stretchedSync makes each change of the members last for several polls of the status. A write of two
	// such syncs does not count as slow yet.
	stretchedSync = 80 * time.Millisecond
	// changesPerPage is more than fit into a page of the log.
	changesPerPage = 40
)

// stage is a moment in the repair of cp-3.
type stage string

const (
	beforeRecord    stage = "after the leader's confirmation"
	beforeMove      stage = "before the files move"
	afterMove       stage = "after the files have moved"
	beforeRemoval   stage = "before the old member's removal"
	afterRemoval    stage = "just after the old member's removal"
	beforePromotion stage = "before the promotion"
)

// blow is the second fault in a repair.
type blow string

const (
	killAgain    blow = "a kill"
	damageAgain  blow = "another damage"
	wipeDisk     blow = "an empty disk"
	badPageThere blow = "a bad page at a second replica"
	killLeader   blow = "a kill of the leader"
)

// secondFault is a fault that comes while cp-3 repairs itself. Two replicas keep all changes.
type secondFault struct {
	stage stage
	blow  blow
	// bindsNames is true for TLS with peer_identity in mode require, where a removal bars the member's name.
	bindsNames bool
}

func drawSecondFault(name string, random *rand.Rand) testCase {
	f := secondFault{blow: pick(random, killAgain, damageAgain, damageAgain, wipeDisk, wipeDisk, badPageThere, killLeader), bindsNames: random.IntN(2) == 0}
	stages := []stage{beforeMove, afterMove, beforeRemoval, afterRemoval, afterRemoval, beforePromotion}
	if f.blow != badPageThere { // Before the record, cp-3 would have to ask again, and two damaged replicas rightly wait.
		stages = append(stages, beforeRecord)
	}
	f.stage = pick(random, stages...)
	return testCase{name: name, run: f.run}
}

func (f secondFault) run(x *trial) {
	x.kind = string(f.blow) + " in a repair"
	x.note("%s %s; peer_identity is required: %t", f.blow, f.stage, f.bindsNames)
	x.load(pick(x.random, logged, restored))
	f.configure(x)
	oldID := identityIn(x.cp3.Member.DataDir).ReplicaID
	x.power.intercept(syncs.WriteAt | syncs.Rename)
	x.start(x.cp1, x.cp2)
	x.settle()
	var oldEntry string
	if f.blow == badPageThere {
		oldEntry = x.buryChange()
	}
	x.cutFile(x.cp3, pick(x.random, logName, identityName))

	endStretch := x.delaySyncs(stretchedSync, func(m *machine, _ syncs.Call) bool { return m != x.cp3 })
	leader := x.awaitLeader()
	goOn := f.awaitStage(x, leader, oldID)
	x.note("the second fault comes %s", time.Now().Format("at 15:04:05.000"))
	struck := x.cp3
	if f.blow == killLeader {
		struck = leader
	}
	x.stop(struck)
	goOn()
	endStretch()

	switch f.blow {
	case damageAgain:
		present := slices.DeleteFunc([]string{logName, identityName, repairName}, func(name string) bool {
			_, err := os.Stat(filepath.Join(x.cp3.Member.DataDir, name))
			return err != nil
		})
		x.cutFile(x.cp3, pick(x.random, present...))
	case wipeDisk:
		x.must(os.RemoveAll(x.cp3.Member.DataDir))
	case badPageThere:
		x.spoilPageAtFollower(oldEntry)
	}
	if x.random.IntN(2) == 0 && f.blow != killLeader {
		x.note("cp-3 returns late")
		x.watch(3*time.Second, func() bool { return false })
	}
	x.start(struck)
	x.settle()
	x.awaitOnlyFounders()
}

func (f secondFault) configure(x *trial) {
	if f.blow == wipeDisk { // An empty disk names no member.
		x.setDiscovery(pick(x.random, byJoinList, byBootstrap))
	} else {
		x.setDiscovery(pick(x.random, byOperator, byBootstrap))
	}
	if !f.bindsNames {
		return
	}
	ca := authority.New(x.t)
	for _, m := range x.founders() {
		m.security = fmt.Sprintf("tls: {source: %s, client_ca: {type: file, path: %q}, peer_identity: {mode: require}}", ca.Issue(x.t, m.name, m.name), ca.CA())
	}
}

// cutFile damages a file of a stopped replica so that no start can use it.
func (x *trial) cutFile(m *machine, name string) {
	x.note("%s of %s is cut", name, m.name)
	x.must(os.Truncate(filepath.Join(m.Member.DataDir, name), 10))
	m.harm = judge.Damaged
}

// awaitStage starts cp-3, and returns when its repair has reached the stage. At a stage among its files it
// stands still until goOn is called. The later stages show in the leader's status, and may have just passed.
func (f secondFault) awaitStage(x *trial, leader *machine, oldID string) (goOn func()) {
	what := "the repair reaches the moment " + string(f.stage)
	if isFirstCall := f.stage.firstCall(x.cp3.Member.DataDir); isFirstCall != nil {
		call := x.setTrap(x.cp3, isFirstCall)
		x.start(x.cp3)
		x.poll(x.t.Context(), what, call.check)
		return call.open
	}
	x.start(x.cp3)
	var members string
	x.poll(x.t.Context(), what, func() error {
		status, _, err := leader.status(x.t.Context())
		var old, successor *slimcppb.ReplicaStatus
		for _, row := range status.GetReplicas() {
			if row.GetReplicaId() == oldID {
				old = row
			} else if row.GetAddress() == x.cp3.Cluster {
				successor = row
			}
		}
		members = fmt.Sprintf("the old member is %v, and its successor %v", old.GetRole(), successor.GetRole())
		reached := successor != nil &&
			(f.stage == beforeRemoval || old == nil) &&
			(f.stage != beforePromotion || successor.GetHealthy())
		return unless(reached, fmt.Sprintf("%s; status: %v", members, err))
	})
	x.note("%s", members)
	return func() {}
}

// firstCall returns the test for the call with which a stage ends, or nil for a stage among the members.
func (s stage) firstCall(dataDir string) func(syncs.Call) bool {
	switch s {
	case beforeRecord:
		return func(call syncs.Call) bool { return call.Path == filepath.Join(dataDir, repairName+".tmp") }
	case beforeMove:
		return func(call syncs.Call) bool {
			return call.Kind == syncs.Rename && call.Path == filepath.Join(dataDir, logName)
		}
	case afterMove: // A start writes its lock file first.
		return func(call syncs.Call) bool {
			return call.Kind == syncs.WriteAt && len(must.Value(filepath.Glob(filepath.Join(dataDir, "set-aside-*", "reason.json")))) > 0
		}
	}
	return nil
}

// buryChange makes a change, and so many more that no later write needs its page. It returns its name.
func (x *trial) buryChange() string {
	name := x.nextName()
	x.poll(x.t.Context(), "a change is acknowledged", x.atAny(func(m *machine) error { return x.add(x.t.Context(), m, name) }))
	x.change(x.t.Context(), changesPerPage)
	return name
}

// spoilPageAtFollower flips a bit in the header of the page with an old entry, at the follower among cp-1
// and cp-2. It returns when that replica has found the damage. The replica goes on voting.
func (x *trial) spoilPageAtFollower(entry string) {
	follower := x.cp1
	if x.awaitLeader() == x.cp1 {
		follower = x.cp2
	}
	log := victim{path: filepath.Join(follower.Member.DataDir, logName)}
	content, err := os.ReadFile(log.path)
	x.must(err)
	for offset := 0; offset < len(content); offset += pageBytes {
		if bytes.Contains(content[offset:min(offset+pageBytes, len(content))], []byte(entry)) {
			_, err := log.flip(content, offset+1, 3) // The header begins with the page's number.
			x.must(err)
		}
	}
	x.note("the page of %s goes bad at %s", entry, follower.name)
	follower.harm = judge.Damaged
	before := snapshotsIn(follower.Member.DataDir)
	x.poll(x.t.Context(), follower.name+" finds its bad page", func() error { return follower.checkSavedState(before) })
}

// checkSavedState returns an error until a replica has other snapshots than before. One that has found
// damage writes a snapshot first.
func (m *machine) checkSavedState(before []string) error {
	return unless(!slices.Equal(snapshotsIn(m.Member.DataDir), before), "it has neither written a snapshot nor set its files aside")
}

// awaitOnlyFounders waits until the cluster has three healthy voters, and no member that a repair has left behind.
func (x *trial) awaitOnlyFounders() {
	x.poll(x.t.Context(), "three healthy voters are the only members", x.atAny(func(m *machine) error {
		status, _, err := m.status(x.t.Context())
		rows := status.GetReplicas()
		whole := len(rows) == len(x.founders()) && !slices.ContainsFunc(rows, func(row *slimcppb.ReplicaStatus) bool { return !isHealthyVoter(row) })
		return unless(whole, fmt.Sprintf("status: %v, %v", rows, err))
	}))
}
