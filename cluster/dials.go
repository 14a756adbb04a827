package cluster

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/cluster/internal/raftnet"
	"github.com/slim-cp/slim-cp/cluster/internal/trust"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// dialsUntilReported dials of a replica fail in a row until the status says so: one may meet a
// busy moment.
const dialsUntilReported = 3

// dials knows how the last new connections to the other voters went. Open connections say
// nothing about that: they outlive a name server, a certificate and a firewall's rule, while
// an election needs new ones between the followers.
type dials struct {
	trust *trust.Trust
	gate  *raftnet.Gate

	mu   sync.Mutex
	last map[string]dialResult // by replica id
}

type dialResult struct {
	at       time.Time
	failures int // in a row
	reason   string
}

// watch opens a new connection to every other voter once in a probePeriod, and with every
// tick while that fails.
func (d *dials) watch(ctx context.Context, library consensus) {
	sleep.Every(ctx, probeTick, func() {
		var dialling sync.WaitGroup
		for _, id := range d.due(library.ownID, library.members()) {
			dialling.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, raftnet.Timeout) // as long as a vote may take
				defer cancel()
				conn, _, err := d.trust.Dial(ctx, slimcppb.ConnectionKind_CONNECTION_KIND_RPC, id)
				if err == nil {
					_ = conn.Close()
				}
				d.note(id, err)
			})
		}
		dialling.Wait()
	})
}

// due returns the voters to dial now, and forgets those that are none any more.
func (d *dials) due(own string, members []Member) (ids []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.last
	d.last = map[string]dialResult{}
	for _, member := range members {
		if !member.Voter || member.ReplicaID == own {
			continue
		}
		last := before[member.ReplicaID]
		d.last[member.ReplicaID] = last
		if last.failures > 0 || time.Since(last.at) >= probePeriod {
			ids = append(ids, member.ReplicaID)
		}
	}
	return ids
}

// note takes the result of a dial. It ignores a replica that due has not named.
func (d *dials) note(id string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	last, watched := d.last[id]
	switch {
	case !watched:
	case err == nil:
		d.last[id] = dialResult{at: time.Now()}
	default:
		d.last[id] = dialResult{at: time.Now(), failures: last.failures + 1, reason: err.Error()}
	}
}

// reason returns ": " and why the last dial of a replica failed, or "".
func (d *dials) reason(id string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if last := d.last[id]; last.failures > 0 {
		return ": " + last.reason
	}
	return ""
}

// failures returns the voters that cannot be dialled.
func (d *dials) failures() (list []*slimcppb.DialFailure) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(d.last)) {
		if last := d.last[id]; last.failures >= dialsUntilReported {
			list = append(list, &slimcppb.DialFailure{ReplicaId: id, Reason: last.reason})
		}
	}
	return list
}

// blameDials takes the health from voters until all healthy ones can dial each other. It begins
// with the one that has the most failures, whose certificate or name is the likely cause. Only
// the status does so: the autopilot must not take such a replica for dead.
func blameDials(members []MemberStatus) {
	for {
		counts, problems := make([]int, len(members)), make([]string, len(members))
		for from, member := range members {
			for _, failure := range member.dialFailures {
				to := slices.IndexFunc(members, func(m MemberStatus) bool { return m.ReplicaID == failure.GetReplicaId() })
				if to < 0 || !member.Voter || !member.Healthy || !members[to].Voter || !members[to].Healthy {
					continue
				}
				counts[from]++
				counts[to]++
				problems[from] = fmt.Sprintf("it cannot open a new connection to %s: %s", failure.GetReplicaId(), failure.GetReason())
				problems[to] = fmt.Sprintf("%s cannot open a new connection to it: %s", member.ReplicaID, failure.GetReason())
			}
		}
		if !slices.ContainsFunc(counts, func(count int) bool { return count > 0 }) {
			return
		}
		worst := slices.Index(counts, slices.Max(counts))
		members[worst].Healthy, members[worst].Problem = false, problems[worst]
	}
}

// dial opens a connection to a replica, wherever it is.
func (d *dials) dial(ctx context.Context, kind slimcppb.ConnectionKind, id string) (net.Conn, error) {
	must := d.gate.MustReach(id) // before it is asked
	conn, answer, err := d.trust.Dial(ctx, kind, id)
	if err == nil || d.reason(id) == "" { // Only watch counts failures: Raft dials in bursts.
		d.note(id, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s cannot be reached: %w", id, err)
	}
	if kind == slimcppb.ConnectionKind_CONNECTION_KIND_RAFT && answer.LastIndex != nil && answer.GetLastIndex() < must {
		_ = conn.Close() // it would vote, and count as one who has the entries
		return nil, d.gate.WentBack(id, must, answer.GetLastIndex())
	}
	return conn, nil
}
