//go:build disks

package disks_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/disks/internal/judge"
	"github.com/slim-cp/slim-cp/test/rig/syncs"
)

const (
	// hangDeadline is how long after the beginning of a hang the cluster must take changes again. A leader
	// gives up its office after 5 s, and the rest is for a busy machine.
	hangDeadline = 30 * time.Second
	// writeLimit is the time after which a hung write to the log stops a replica.
	writeLimit = 10 * time.Second
	// stall is the duration of a write that is slow, and does not count as hung.
	stall = 3500 * time.Millisecond
	// calmTimeouts keep a busy machine from costing a leader its office.
	calmTimeouts = "heartbeat_timeout: 3s, leader_lease_timeout: 3s"
)

// work is what makes a leader write to a file.
type work string

const (
	inChanges  work = "in ordinary work"
	inMending  work = "when the deleted file is written again"
	inJoin     work = "in a join"
	inSnapshot work = "in a snapshot"
	inRestore  work = "in a restore"
	// inStaging is the part of a restore before Raft gets it.
	inStaging work = "before a restore"
)

// office is what a hang must mean for the leader. Changes must go on in any case.
type office string

const (
	losesOffice office = "another replica leads"
	keepsOffice office = "the leader stays"
	anyOffice   office = "changes go on"
)

// fileHang is one file of the leader whose writes or syncs stop returning. Its other files still work.
type fileHang struct {
	work work
	// file matches the whole path within the machine's folder.
	file string
	kind syncs.Kind
	skip int // how many such calls still return
	want office
	// afterStall is true if a slow write to the log comes first.
	afterStall bool
}

// Patterns for fileHang.file. A file that is replaced is written under a longer name.
const (
	logPath       = `data/raft\.db`
	committedPath = `data/committed`
	identityPath  = `data/identity\.json.*`
	keysPath      = `data/membership\.json.*`
	restorePath   = `data/restoring\.json.*`
	statePath     = `data/snapshots/.*/state\.bin`
	metaPath      = `data/snapshots/.*/meta\.json.*`
	metaSumPath   = `data/snapshots/.*/meta\.sum.*`
	savedPath     = `data/saved/.*`
	stagedPath    = `data/restore-.*\.tmp`
	outputPath    = `pipe:.*`
	auditName     = "audit.log"
)

func fileHangs() []fileHang {
	hangs := []fileHang{
		{work: inChanges, file: logPath, kind: syncs.Sync, want: losesOffice, afterStall: true},
		{work: inChanges, file: logPath, kind: syncs.WriteAt, want: losesOffice},
		{work: inChanges, file: committedPath, kind: syncs.Sync, want: losesOffice},
		{work: inChanges, file: committedPath, kind: syncs.WriteAt, want: losesOffice},
		{work: inMending, file: identityPath, kind: syncs.Sync, want: losesOffice},
		{work: inMending, file: identityPath, kind: syncs.Write, want: losesOffice},
		{work: inJoin, file: keysPath, kind: syncs.Sync, want: losesOffice},
		{work: inJoin, file: keysPath, kind: syncs.Write, want: losesOffice},
		{work: inRestore, file: restorePath, kind: syncs.Sync, want: losesOffice},
		{work: inRestore, file: restorePath, kind: syncs.Write, want: losesOffice},
		{work: inRestore, file: "data", kind: syncs.Sync, want: losesOffice},
		{work: inRestore, file: "data", kind: syncs.Sync, skip: 1, want: losesOffice},
		{work: inRestore, file: logPath, kind: syncs.Sync, want: losesOffice},
		{work: inRestore, file: committedPath, kind: syncs.Sync, want: losesOffice},
		{work: inStaging, file: stagedPath, kind: syncs.Write, want: anyOffice},
		{work: inStaging, file: stagedPath, kind: syncs.Write, skip: 1, want: anyOffice},
		{work: inStaging, file: savedPath, kind: syncs.Sync, want: keepsOffice},
		{work: inChanges, file: savedPath, kind: syncs.Sync, want: keepsOffice},
		{work: inChanges, file: savedPath, kind: syncs.Write, want: keepsOffice},
		{work: inChanges, file: outputPath, kind: syncs.Write, want: keepsOffice},
		{work: inChanges, file: auditName, kind: syncs.Write, want: keepsOffice},
	}
	for _, w := range []work{inRestore, inSnapshot} {
		hangs = append(hangs,
			fileHang{work: w, file: statePath, kind: syncs.Write, want: losesOffice},
			fileHang{work: w, file: statePath, kind: syncs.Sync, want: losesOffice},
			fileHang{work: w, file: metaPath, kind: syncs.Sync, want: losesOffice},
			fileHang{work: w, file: metaPath, kind: syncs.Write, skip: 1, want: losesOffice},
			fileHang{work: w, file: metaSumPath, kind: syncs.Sync, want: losesOffice},
			fileHang{work: w, file: `data/snapshots/[^/]*`, kind: syncs.Sync, want: losesOffice},
			fileHang{work: w, file: `data/snapshots`, kind: syncs.Sync, want: losesOffice},
		)
	}
	return hangs
}

// hangsInTurn begins with slow disks, and goes on with each file that can hang.
func hangsInTurn() func(string, *rand.Rand) testCase {
	draws := []func(*rand.Rand) func(*trial){func(*rand.Rand) func(*trial) { return slowDisks }}
	for _, h := range fileHangs() {
		draws = append(draws, h.draw)
	}
	next := inTurn(draws)
	return func(name string, random *rand.Rand) testCase { return testCase{name: name, run: next()(random)} }
}

// draw returns the case, in one of three with a slow write first.
func (h fileHang) draw(random *rand.Rand) func(*trial) {
	h.afterStall = h.afterStall || random.IntN(3) == 0
	return h.run
}

func (h fileHang) run(x *trial) {
	x.kind, x.outcome = "a hang "+string(h.work), string(h.want)
	x.load(logged)
	h.configure(x)
	x.start(x.founders()...)
	x.settle()
	hung := x.awaitLeader()
	asked := x.followerOf(hung)
	if h.want == keepsOffice { // The replica that is asked writes the line for a change.
		asked = hung
	}
	leadership := x.leadershipAt(hung)
	if h.afterStall {
		x.stallOnce(hung)
	}
	if h.want != keepsOffice {
		hung.harm = judge.Interrupted
	}

	file := x.setTrap(hung, h.matcher(hung))
	restoreAnswer := h.provoke(x, hung, asked, file)
	call, since := file.first()
	x.note("a %v of %s hangs %s %s", call.Kind, strings.TrimPrefix(call.Path, x.folder+"/"), h.work, since.Format("at 15:04:05.000"))
	deadline := since.Add(hangDeadline)
	if h.want == losesOffice {
		h.awaitSuccessor(x, asked, leadership, since)
	}
	x.changeBefore(deadline, asked)
	x.note("a change is acknowledged after %v", time.Since(since).Round(time.Second/10))
	for time.Since(since) < writeLimit+2*time.Second { // Changes must also outlast the stop of the hung replica.
		x.watch(time.Second/2, func() bool { return false })
		x.changeBefore(time.Now().Add(hangDeadline), asked)
	}
	if h.want == keepsOffice {
		x.checkLeadership(asked, leadership)
	}

	x.stop(hung)
	file.open()
	x.start(hung)
	x.settle()
	if restoreAnswer != nil && <-restoreAnswer == nil && x.history.RestoreWasDropped() {
		x.fail("the restore was acknowledged, and has had no effect")
	}
}

func (h fileHang) configure(x *trial) {
	x.power.intercept(h.kind)
	if h.work == inJoin {
		x.setDiscovery(byJoinList)
	}
	for _, m := range x.founders() {
		switch {
		case h.want == keepsOffice:
			m.raft = calmTimeouts
		case h.work == inSnapshot:
			m.raft = eagerSnapshots
		}
		switch {
		case h.file == savedPath && h.work == inChanges:
			m.otherKeys = append(m.otherKeys, "snapshots: {interval: 1s}")
		case h.file == auditName:
			m.Member.YAML = fmt.Sprintf("audit: {changes_file: %q}\n", filepath.Join(m.folder, auditName))
		}
	}
}

// matcher returns the function that chooses the calls which hang.
func (h fileHang) matcher(m *machine) func(syncs.Call) bool {
	file, record := regexp.MustCompile("^"+h.file+"$"), regexp.MustCompile("^"+restorePath+"$")
	hasBegun, left := h.work != inRestore, h.skip
	return func(call syncs.Call) bool {
		path := strings.TrimPrefix(call.Path, m.folder+"/")
		hasBegun = hasBegun || record.MatchString(path)
		if !hasBegun || call.Kind != h.kind || !file.MatchString(path) {
			return false
		}
		left--
		return left < 0
	}
}

// provoke gives the leader its work, and returns when a call hangs. For a restore it returns the channel
// for the answer, which comes at the latest when the leader is killed.
func (h fileHang) provoke(x *trial, leader, asked *machine, file *trap) (restoreAnswer chan error) {
	what := fmt.Sprintf("a %v of %s hangs %s", h.kind, h.file, h.work)
	switch h.work {
	case inChanges, inSnapshot:
		x.changeUntil(raftSnapshotPeriod+*patience, asked, what, file.check)
	case inMending:
		leader.harm = judge.Damaged
		x.must(os.Remove(filepath.Join(leader.Member.DataDir, identityName)))
	case inJoin:
		x.start(x.cp4)
	case inRestore, inStaging:
		restoreAnswer = make(chan error, 1)
		ctx, saved := x.t.Context(), x.image.saved
		go func() {
			ctx, cancel := context.WithTimeout(ctx, hangDeadline+*patience)
			defer cancel()
			restoreAnswer <- leader.sendRestore(ctx, saved, &slimcppb.RestoreOptions{})
		}()
		x.recordRestore(saved, false)
	}
	x.poll(x.t.Context(), what, file.check)
	return restoreAnswer
}

// awaitSuccessor waits until another replica leads. After a stall that must come before the write limit:
// a leader that waits for the limit stops, and is replaced as any other that has ended.
func (h fileHang) awaitSuccessor(x *trial, other *machine, old leadership, since time.Time) {
	limit := hangDeadline
	if h.afterStall && h.file == logPath {
		limit = writeLimit
	}
	x.pollFor(x.t.Context(), time.Until(since.Add(limit)), fmt.Sprintf("another replica leads %v after the hang began", limit), func() error {
		status, _, err := other.status(x.t.Context())
		return unless(status.GetLeaderId() != "" && status.GetLeaderId() != old.leaderID, fmt.Sprintf("%s names %q; status: %v", other.name, status.GetLeaderId(), err))
	})
}

// stallOnce makes a change for which one sync of the leader's log is slow.
func (x *trial) stallOnce(leader *machine) {
	x.note("a write to the log takes %v", stall)
	var hasStalled atomic.Bool
	x.delaySyncs(stall, func(m *machine, call syncs.Call) bool {
		return m == leader && filepath.Base(call.Path) == logName && !hasStalled.Swap(true)
	})
	x.changeTimeout = *patience
	x.change(x.t.Context(), 1)
	x.changeTimeout = callTimeout
}
