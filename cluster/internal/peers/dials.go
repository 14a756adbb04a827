package peers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/cluster/internal/health"
	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/cluster/internal/rpcnet"
	"github.com/slim-cp/slim-cp/cluster/internal/trust"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// dialFailureThreshold is how many dials of a replica must fail in a row before the status reports it.
// A single dial may fail just because the replica is busy.
const dialFailureThreshold = 3

// handshakePeriod is how often a voter is dialled while that succeeds. With TLS a dial takes 6 KB, so the
// checks in between only open a TCP connection, which shows a firewall or a machine that is gone.
const handshakePeriod = 30 * time.Second

// Dials tracks whether new connections to the other voters succeed. Open connections prove
// nothing about that: they survive a DNS outage, an expired certificate or a new firewall rule, while
// an election needs new connections between the followers.
type Dials struct {
	Trust *trust.Trust
	Gate  *raftnet.Gate

	mu          sync.Mutex
	lastResults map[string]dialResult // by replica id
	// lastErrors has the error of each member's last dial, or nil. Every dial counts, also before the
	// first probe, since a refusal forbids a recovery.
	lastErrors map[string]error
}

type dialResult struct {
	at             time.Time // of the last dial
	checkedAt      time.Time // of the last TCP connection since then that was only opened
	isDoubted      bool      // another replica has asked for a dial since then
	firstFailureAt time.Time
	failuresInARow int
	failure        error
}

// ProbeVoters checks every other voter once per probePeriod, and every probeTick while its dials fail.
func (d *Dials) ProbeVoters(ctx context.Context, raft Raft, network Network) {
	var toldAt time.Time
	var telling sync.WaitGroup
	defer telling.Wait()
	sleep.EveryAligned(ctx, probeTick, func() {
		var checking sync.WaitGroup
		for id, last := range d.votersToCheck(raft.OwnID(), raft.Members()) {
			checking.Go(func() { d.check(ctx, id, last) })
		}
		checking.Wait()
		if missed, others := d.missedVoters(); len(missed) > 0 && time.Since(toldAt) >= probePeriod {
			toldAt = time.Now()
			for _, id := range others {
				telling.Go(func() { tellOfMissedVoters(ctx, network, id, missed) })
			}
		}
	})
}

// tellOfMissedVoters asks a replica to dial the voters that this one cannot. Its status then shows whether
// they run. A call that fails is made up for by the next.
func tellOfMissedVoters(ctx context.Context, network Network, id string, missed []string) {
	ctx, cancel := context.WithTimeout(ctx, DescribeTimeout)
	defer cancel()
	if conn, err := network.ConnTo(id, false); err == nil && rpcnet.WaitConnected(ctx, conn) == nil {
		_, _ = slimcppb.NewReplicaServiceClient(conn).Describe(ctx, &slimcppb.DescribeRequest{MissedReplicaIds: missed})
	}
}

// check dials a voter, unless its last dial is recent and nothing speaks against it.
func (d *Dials) check(ctx context.Context, id string, last dialResult) {
	ctx, cancel := context.WithTimeout(ctx, raftnet.Timeout) // the timeout of a vote request
	defer cancel()
	isTrusted := last.failuresInARow == 0 && !last.isDoubted && time.Since(last.at) < handshakePeriod
	if isTrusted && d.Trust.AcceptsConnections(ctx, id) {
		d.update(id, func(result *dialResult) { result.checkedAt = time.Now() })
		return
	}
	conn, _, err := d.Trust.Dial(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RPC, id)
	if err == nil {
		_ = conn.Close()
	}
	d.recordRefusal(id, err)
	d.recordResult(id, err)
}

// votersToCheck returns the last results of the voters that are due for a check, and forgets those of
// replicas that are not voters any more.
func (d *Dials) votersToCheck(own string, members []health.Member) map[string]dialResult {
	d.mu.Lock()
	defer d.mu.Unlock()
	before, due := d.lastResults, map[string]dialResult{}
	d.lastResults = map[string]dialResult{}
	maps.DeleteFunc(d.lastErrors, func(id string, _ error) bool {
		return !slices.ContainsFunc(members, func(m health.Member) bool { return m.ReplicaID == id })
	})
	for _, member := range members {
		if !member.Voter || member.ReplicaID == own {
			continue
		}
		last := before[member.ReplicaID]
		d.lastResults[member.ReplicaID] = last
		isCheckOld := last.isDoubted || time.Since(last.checkedAt) >= probePeriod
		if last.failuresInARow > 0 || isCheckOld && time.Since(last.at) >= probePeriod {
			due[member.ReplicaID] = last
		}
	}
	return due
}

// Doubt makes the next check of each of some replicas a dial, since another replica misses them. Only a
// dial shows that replica whether the fault is its own.
func (d *Dials) Doubt(ids []string) {
	for _, id := range ids {
		d.update(id, func(result *dialResult) { result.isDoubted = true })
	}
}

// missedVoters returns the voters whose last dial has failed, and the other voters.
func (d *Dials) missedVoters() (missed, others []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id, last := range d.lastResults {
		if last.failuresInARow > 0 {
			missed = append(missed, id)
		} else {
			others = append(others, id)
		}
	}
	return missed, others
}

// update changes the result of a replica, if votersToCheck tracks it.
func (d *Dials) update(id string, change func(*dialResult)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if result, watched := d.lastResults[id]; watched {
		change(&result)
		d.lastResults[id] = result
	}
}

// recordResult stores the result of a dial. It ignores a replica that votersToCheck does not track.
func (d *Dials) recordResult(id string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	last, watched := d.lastResults[id]
	switch {
	case !watched:
	case err == nil:
		d.lastResults[id] = dialResult{at: time.Now()}
	default:
		d.lastResults[id] = dialResult{
			at: time.Now(), firstFailureAt: cmp.Or(last.firstFailureAt, time.Now()),
			failuresInARow: last.failuresInARow + 1, failure: err,
		}
	}
}

// recordRefusal stores how a dial has ended.
func (d *Dials) recordRefusal(id string, err error) {
	if errors.Is(err, context.Canceled) || errors.Is(err, peer.ErrClosed) {
		return // This replica has ended the dial, which says nothing of the other one.
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lastErrors == nil {
		d.lastErrors = map[string]error{}
	}
	d.lastErrors[id] = err
}

// lastErrorSuffix returns ": " and the error of the last dial of a replica, or "" if that dial did not fail.
func (d *Dials) lastErrorSuffix(id string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	last := d.lastResults[id]
	if last.failuresInARow == 0 {
		return ""
	}
	if call, ok := errors.AsType[*os.SyscallError](last.failure); ok && call.Syscall == "connect" {
		return ": " + call.Err.Error() // The whole error would repeat the address.
	}
	return ": " + last.failure.Error()
}

// hasEndedWith reports whether the last dial of a member has ended with an error of some kind.
func (d *Dials) hasEndedWith(id string, kind error) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return errors.Is(d.lastErrors[id], kind)
}

// LastingRefusal returns why a voter keeps refusing this replica's membership key, or "" if none does.
func (d *Dials) LastingRefusal() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(d.lastResults)) {
		if last := d.lastResults[id]; last.failuresInARow >= dialFailureThreshold && errors.Is(last.failure, peer.ErrKeyRefused) {
			return last.failure.Error()
		}
	}
	return ""
}

// UnreachableVoters returns the voters whose last dialFailureThreshold or more dials have failed.
func (d *Dials) UnreachableVoters() (list []*slimcppb.DialFailure) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(d.lastResults)) {
		if last := d.lastResults[id]; last.failuresInARow >= dialFailureThreshold {
			list = append(list, &slimcppb.DialFailure{ReplicaId: id, Reason: last.failure.Error()})
		}
	}
	return list
}

// SuccessfulDials returns how many milliseconds ago each voter was dialled, if that dial succeeded.
func (d *Dials) SuccessfulDials() map[string]int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	dials := map[string]int64{}
	for id, last := range d.lastResults {
		if last.failuresInARow == 0 && !last.at.IsZero() {
			dials[id] = time.Since(last.at).Milliseconds()
		}
	}
	return dials
}

// FailingFor returns for how long all dials of a voter have failed, or 0 if the last one did not.
func (d *Dials) FailingFor(id string) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if last := d.lastResults[id]; last.failuresInARow > 0 {
		return time.Since(last.firstFailureAt)
	}
	return 0
}

// Dial opens a connection to a replica by its id. It refuses a Raft connection to a replica whose log
// has lost entries that it had acknowledged to a leader.
func (d *Dials) Dial(ctx context.Context, kind slimcppb.ConnectionKind, id string) (net.Conn, error) {
	requiredIndex := d.Gate.RequiredLastIndex(id) // read it before the dial, in which the replica reports its last index
	conn, answer, err := d.Trust.Dial(ctx, kind, id)
	// A replica of another cluster, or of none, ends a Raft connection without an answer.
	if kind != slimcppb.ConnectionKind_CONNECTION_KIND_RAFT || err == nil || errors.Is(err, peer.ErrRefusedAsOutdated) {
		d.recordRefusal(id, err)
	}
	// Count only the first failure here, since Raft dials in bursts; ProbeVoters counts the rest.
	if err == nil || d.lastErrorSuffix(id) == "" {
		d.recordResult(id, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s cannot be reached: %w", id, err)
	}
	if kind == slimcppb.ConnectionKind_CONNECTION_KIND_RAFT && answer.LastIndex != nil && answer.GetLastIndex() < requiredIndex {
		_ = conn.Close() // otherwise the replica would vote, and count as having the lost entries
		return nil, d.Gate.ReportLostEntries(id, requiredIndex, answer.GetLastIndex())
	}
	return conn, nil
}
