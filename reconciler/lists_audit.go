package reconciler

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/desired"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
)

const (
	// maxAuditNames and maxAuditBytes bound one proposal that corrects a node's announced names from
	// its route list.
	maxAuditNames = 1000
	maxAuditBytes = 256 << 10
	// unverifiedTimeout is how long a withdrawal that may stem from a lost link waits to be verified by
	// the node's route list, before it takes effect anyway (protocol N8). A node that is busy dialling
	// one dead endpoint answers within that time.
	unverifiedTimeout = 5 * time.Second
	// unverifiedCheckInterval is the time between two checks whether a node's withdrawals have waited
	// too long to be verified by its route list.
	unverifiedCheckInterval = time.Second
)

// nameCorrections compares the names that a node announces according to the state with the names that its route
// list shows for local applications, which is the truth (protocol N8). It returns the corrections. view
// is the state at the time when the list was requested.
func (d *listDriver) nameCorrections(view *fsm.View, routes []*controllerpb.RouteEntry) []*slimcppb.Audit {
	local := map[fsm.Name]struct{}{}
	for _, entry := range routes {
		if name, err := fsm.ParseName(entry.GetName()); err == nil && servedLocally(entry) {
			local[name] = struct{}{}
		}
	}
	chunks := &correctionChunks{requestIndex: view.Index()}
	for name := range view.NamesOf(d.id) {
		if _, served := local[name]; !served {
			chunks.add(name, func(a *slimcppb.Audit) *[]*slimcppb.Name { return &a.Absent })
			continue
		}
		delete(local, name)
		if isWithdrawalUnverified(view, d.id, name) {
			chunks.add(name, func(a *slimcppb.Audit) *[]*slimcppb.Name { return &a.Kept })
		}
	}
	capacity := 0
	if node, ok := view.Node(d.id); ok {
		capacity, _ = view.NameCapacity(node, len(local))
	}
	d.l.overLimit.setFromList(d.id, len(local)-capacity, view.Index())
	for name := range local {
		if capacity--; capacity < 0 {
			break // the remaining names exceed a limit, and are not stored
		}
		chunks.add(name, func(a *slimcppb.Audit) *[]*slimcppb.Name { return &a.Present })
	}
	return chunks.audits
}

// servedLocally reports whether a route leads to one of the node's own applications, and not only to
// peers or over links.
func servedLocally(entry *controllerpb.RouteEntry) bool {
	for _, connection := range entry.GetConnections() {
		switch connection.GetConnectionType() {
		case controllerpb.ConnectionType_CONNECTION_TYPE_LOCAL, controllerpb.ConnectionType_CONNECTION_TYPE_EDGE:
			return true
		}
	}
	return false
}

// hasUnverifiedWithdrawals reports whether the node has withdrawn a name, and that withdrawal waits to
// be verified by the node's route list.
func (d *listDriver) hasUnverifiedWithdrawals(view *fsm.View) bool {
	for name := range view.NamesOf(d.id) {
		if isWithdrawalUnverified(view, d.id, name) {
			return true
		}
	}
	return false
}

func isWithdrawalUnverified(view *fsm.View, nodeID string, name fsm.Name) bool {
	announcer, _ := desired.AnnouncerOf(view, nodeID, name)
	return announcer.UnverifiedAt > 0
}

// unverifiedWithdrawal is the withdrawal of a name that takes effect only once the node's route list
// has verified it, or after a timeout. since is when this leader first saw it.
type unverifiedWithdrawal struct {
	index uint64 // the log index of the withdrawal
	since time.Time
}

// hasExpired reports whether the withdrawal has waited so long for a route list that it takes effect without one.
func (d unverifiedWithdrawal) hasExpired() bool {
	return time.Since(d.since) >= unverifiedTimeout-unverifiedCheckInterval
}

// correctionChunks splits the corrections of a node's announced names into commands of bounded size.
type correctionChunks struct {
	requestIndex     uint64
	audits           []*slimcppb.Audit
	namesInLastChunk int
	bytesInLastChunk int
}

func (c *correctionChunks) add(name fsm.Name, list func(*slimcppb.Audit) *[]*slimcppb.Name) {
	message := name.Proto()
	size := proto.Size(message) + 4
	if len(c.audits) == 0 || c.namesInLastChunk == maxAuditNames || c.bytesInLastChunk+size > maxAuditBytes {
		c.audits = append(c.audits, &slimcppb.Audit{Asked: c.requestIndex})
		c.namesInLastChunk, c.bytesInLastChunk = 0, 0
	}
	names := list(c.audits[len(c.audits)-1])
	*names = append(*names, message)
	c.namesInLastChunk++
	c.bytesInLastChunk += size
}

// applyExpiredWithdrawals proposes that the node's withdrawals take effect which no route list has
// verified or refuted within unverifiedTimeout. Each name has its own timeout, since a node may
// withdraw one name after the other.
func (d *listDriver) applyExpiredWithdrawals() {
	view := d.l.view()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stopCause != nil {
		return
	}
	if d.withdrawalProposalsInFlight > 0 || view.Index() < d.minIndex {
		d.setTimer(timerUnverified, unverifiedCheckInterval)
		return
	}
	d.relistAfterExpiry(view)
	chunks := &correctionChunks{requestIndex: view.Index()}
	open := map[fsm.Name]unverifiedWithdrawal{}
	for name := range view.NamesOf(d.id) {
		announcer, _ := desired.AnnouncerOf(view, d.id, name)
		if announcer.UnverifiedAt == 0 {
			continue
		}
		known, ok := d.unverifiedWithdrawals[name]
		if !ok || known.index != announcer.UnverifiedAt {
			known = unverifiedWithdrawal{index: announcer.UnverifiedAt, since: time.Now()}
		}
		open[name] = known
		if known.hasExpired() {
			chunks.add(name, func(a *slimcppb.Audit) *[]*slimcppb.Name { return &a.Absent })
		}
	}
	if d.unverifiedWithdrawals = open; len(open) > 0 {
		d.setTimer(timerUnverified, unverifiedCheckInterval)
	}
	d.withdrawalProposalsInFlight = len(chunks.audits)
	for _, audit := range chunks.audits {
		d.l.outbox.send(queuedProposal{command: d.observedCommand(&slimcppb.Observed{Audit: audit}), done: d.onExpiredWithdrawalResult})
	}
}

// onExpiredWithdrawalResult handles the result of a proposal that lets unverified withdrawals take
// effect. After an error the proposal may still have been committed.
func (d *listDriver) onExpiredWithdrawalResult(result fsm.Result, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.withdrawalProposalsInFlight--
	if d.stopCause == nil && err == nil {
		d.minIndex = max(d.minIndex, result.Index)
		d.setTimer(timerUnverified, viewRetryDelay)
	}
}

// relistAfterExpiry reads the node's lists again if a withdrawal has taken effect by its timeout,
// without being verified. If the node serves the name after all, only a list that is requested after
// that can bring it back. d.mu is held.
func (d *listDriver) relistAfterExpiry(view *fsm.View) {
	for name, known := range d.unverifiedWithdrawals {
		if _, announced := desired.AnnouncerOf(view, d.id, name); !announced && known.hasExpired() {
			d.requestRead(resync.UnverifiedWithdrawal)
			return
		}
	}
}

// observedCommand wraps the leader's observations about the node, such as its links and names, into a
// command for the Raft log.
func (d *driverState) observedCommand(observed *slimcppb.Observed) *slimcppb.Command {
	observed.NodeId, observed.Session = d.id, d.session.Name.Proto()
	return &slimcppb.Command{Payload: &slimcppb.Command_Observed{Observed: observed}}
}
