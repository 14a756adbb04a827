package fsm

import (
	"cmp"
	"strings"
	"sync/atomic"
	"time"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Records are immutable once they are in a table: a command that changes one
// stores a changed copy. So a View can hand them out without copying.

// SessionName names one registered southbound stream (protocol S1).
type SessionName struct {
	ReplicaID string
	BootID    string
	Counter   uint64
}

// IsZero reports whether the session name is empty.
func (s SessionName) IsZero() bool { return s == SessionName{} }

// Compare orders names by replica, boot and counter.
func (s SessionName) Compare(other SessionName) int {
	return cmp.Or(
		strings.Compare(s.ReplicaID, other.ReplicaID),
		strings.Compare(s.BootID, other.BootID),
		cmp.Compare(s.Counter, other.Counter),
	)
}

// Proto returns the session name in the form that commands and snapshots use.
func (s SessionName) Proto() *slimcppb.SessionName {
	return &slimcppb.SessionName{ReplicaId: s.ReplicaID, BootId: s.BootID, Counter: s.Counter}
}

func sessionNameFromProto(message *slimcppb.SessionName) SessionName {
	return SessionName{ReplicaID: message.GetReplicaId(), BootID: message.GetBootId(), Counter: message.GetCounter()}
}

// ConnectionDetail describes one endpoint at which a node can be reached.
type ConnectionDetail struct {
	Endpoint         string
	ExternalEndpoint string
	HasExternal      bool // true if the node sent an external endpoint, even an empty one
	// Malformed is true if ExternalEndpoint is not an address that a node can dial.
	Malformed   bool
	TLSRequired bool
	AuthMethod  slimcppb.AuthMethod
	TrustDomain string
	// MTLS is true if the node's sidecar accepts links with mTLS at the external endpoint (protocol H6).
	MTLS bool
}

// NodeState is the stage of a node's life cycle.
type NodeState uint32

const (
	// NodePresent means that the node has a session, or lost it so recently that it may come back.
	NodePresent NodeState = iota + 1
	// NodeDeparted means that the cluster has stopped waiting for the node. It has no links and no
	// names until it registers again.
	NodeDeparted
	// NodeLeaving means that the node has deregistered or was evicted, and its streams are being ended.
	NodeLeaving
)

// Session is one registered stream of a node.
type Session struct {
	Name         SessionName
	Epoch        uint64 // orders the sessions of a node; the highest is the newest
	Sequence     uint64 // sequence number of the last Announce or ClaimLink applied
	Details      []ConnectionDetail
	PeerAddress  string
	Resumed      bool
	RegisteredAt time.Time
	// HasSidecar is true if the node has a sidecar. Continued is true if the node has kept the links and
	// routes of an earlier session (protocol H2).
	HasSidecar, Continued bool
	// LinkKey is true if the sidecar has the key with which its group secures links, and gives the node
	// the files for links with mTLS (protocol H6).
	LinkKey bool
	// Credential is the kind of token that the node has presented: NoAuth, SPIREAuth or SharedSecret.
	// If a secret has verified the token, a colon and that secret's fingerprint follow. It is empty for
	// a session from before schema 6.
	Credential string
	// Duplicate is true if this session and another one of the node have answered from different
	// processes. HalfOpen is true if nothing answers on this session (protocol S7).
	Duplicate, HalfOpen bool
	// Demoted is true if this session received the node's commands until they were passed to another
	// process with the same node id (protocol S8).
	Demoted bool
}

// LostSession records how a node's last session ended.
type LostSession struct {
	Name   SessionName
	Reason slimcppb.LossReason
	At     time.Time
	Index  uint64
	// Away is true if the node has had no session for longer than departure_grace (protocol N11).
	Away bool
	// HasSidecar is true if the node had a sidecar, and the sidecar has not reported that the node has ended
	// (protocol H3).
	HasSidecar bool
	// Goodbye is true if the node has ended on purpose, and is not expected back (protocol D9).
	Goodbye bool
	// Failed is true if the node has crashed or hung, as far as the cluster knows (protocol D8).
	Failed bool
	// Credential is that of the session, as in Session. The links of a node that is cut off still rest
	// on it (protocol A13). It is empty if it is not known.
	Credential string
}

// RouteFailure is a route that the node refused.
type RouteFailure struct {
	LinkID    string
	Name      Name
	Revision  uint64
	Error     string
	UpdatedAt time.Time
}

// Node is a data-plane node.
type Node struct {
	ID        string // group/node, or the bare node id without a group
	Group     string
	LocalID   string
	CreatedAt time.Time
	State     NodeState
	Sessions  []Session // sorted by epoch; the last one receives the node's commands
	// LastSession describes the session that ended last. It is set only while Sessions is empty.
	LastSession LostSession
	// Details are the node's endpoints, as reported by its newest session or, if it has none, by the
	// session that ended last.
	Details []ConnectionDetail
	// Acked is the log index up to which the node has confirmed its routes in its newest session.
	Acked uint64
	// AckedEarlier is the highest index that the node has confirmed in earlier sessions. A new leader
	// guesses from it which routes the node had before it reconnected (protocol N6). It is 0 before
	// schema 11, and after a restore.
	AckedEarlier uint64
	Failures     []RouteFailure // routes that the node refused, sorted by link and name; at most MaxFailures
	// Silent is true if the node is connected but does not answer. It then gets no new links (protocol C9).
	Silent bool
	// StaleLinks are the ids of the links, deleted ones included, over which the node has outdated
	// routes that it refuses to delete, and that misdirect messages (protocol N6). They are sorted, and
	// there are at most MaxFailures.
	StaleLinks []string
	// SiblingFaults is nil unless the node's routes to its siblings were last found faulty (protocol N12).
	SiblingFaults *SiblingFaults
	// DrainedAt is when an operator drained the node; zero if it is not drained (protocol D7).
	DrainedAt time.Time
	// DrainedIndex is the log index of the drain, which orders drains. It is 0 for a drain from before
	// bypassSchema.
	DrainedIndex uint64
	// Aside is zero unless the node has stepped aside (protocol B2).
	Aside Aside
	// StartedAt is when the node last registered without continuing an earlier session, as after a
	// restart of the node or its sidecar. It is zero before holdDownSchema.
	StartedAt time.Time
	// Releasing is the log index at which the node last lost the use of a link. Its siblings must not
	// take over that link's routes until it has deleted them. It is 0 once they need not wait any more
	// (protocol C16).
	Releasing uint64
	// Wait is why the node's routes are delayed, as the leader last reported it.
	Wait RouteWait
	// LastNames are what the node announced when it departed. They are empty while it is present.
	LastNames LastNames
	// Lost are the services that lost their last instance when the node went down. Its return from a
	// crash moves them to Crash. Readers call LostWhileDown and LostInCrash, which leave them out when they no longer count.
	Lost  LostServices
	Crash Crash
}

// Drained reports whether an operator has drained the node, so that links avoid it.
func (n *Node) Drained() bool { return !n.DrainedAt.IsZero() }

// Connected reports whether the node has a session.
func (n *Node) Connected() bool { return len(n.Sessions) > 0 }

// CommandSession returns the node's newest session, which receives its commands (protocol S4).
func (n *Node) CommandSession() (Session, bool) {
	if len(n.Sessions) == 0 {
		return Session{}, false
	}
	return n.Sessions[len(n.Sessions)-1], true
}

// Endpoints returns the node's connection details in the form of the operators' API.
func (n *Node) Endpoints() []*slimcppb.ConnectionDetail { return detailsToProto(n.Details) }

// ExternalDetail returns the first detail with an external endpoint that can be
// dialled (protocol L3).
func (n *Node) ExternalDetail() (ConnectionDetail, bool) {
	for _, detail := range n.Details {
		if detail.ExternalEndpoint != "" && !detail.Malformed {
			return detail, true
		}
	}
	return ConnectionDetail{}, false
}

// LinkStatus is a state of the link state machine.
type LinkStatus uint32

const (
	// LinkPending means that the link has to be dialled, and its source has not answered that command yet.
	LinkPending LinkStatus = iota + 1
	// LinkConnecting means that the source has acknowledged the dial, and the accepting node is not
	// confirmed yet.
	LinkConnecting
	// LinkApplied means that the link is up, and the nodes at both ends are known.
	LinkApplied
	// LinkFailed means that the source's dial has failed. It is retried with back-off.
	LinkFailed
	// LinkDeleted means that the link is no longer wanted, and its source is to close it.
	LinkDeleted
)

// String returns the status as listings print it.
func (s LinkStatus) String() string {
	if s < LinkPending || s > LinkDeleted {
		return "UNKNOWN"
	}
	return [...]string{LinkPending: "PENDING", LinkConnecting: "CONNECTING", LinkApplied: "APPLIED", LinkFailed: "FAILED", LinkDeleted: "DELETED"}[s]
}

// Link is a connection between two groups that one node dials.
type Link struct {
	ID          string
	SourceNode  string
	SourceGroup string
	DestNode    string // empty until a node of DestGroup has claimed the link
	DestGroup   string

	// Endpoint is the address that the source dials. EndpointNode is the node that registered it.
	Endpoint     string // host:port
	EndpointNode string
	TLSRequired  bool
	AuthMethod   slimcppb.AuthMethod
	TrustDomain  string

	Status        LinkStatus
	StatusMessage string
	// FailedDial is the cause of the failed dial that StatusMessage reports or quotes, or else nil. It
	// is also nil for a failure from before failedDialSchema.
	FailedDial *slimcppb.FailedDial
	// Acked is true if the source has acknowledged the dial at the current SourceRevision.
	Acked bool
	// SourceRevision and DestRevision are the log indexes at which each end's connection may last have
	// been replaced (protocol L1).
	SourceRevision uint64
	DestRevision   uint64
	CreatedAt      time.Time
	UpdatedAt      time.Time
	// Failures counts the failed dials since the link was last up.
	Failures uint32
	// ReachedAt is when a node of the source group last reached the endpoint.
	ReachedAt time.Time
	// ClaimMessage is the id of the last message in which the accepting node claimed the link.
	ClaimMessage string
	// Gone is true for a deleted link once its source has closed it or has no session. The record stays
	// in listings for tombstone_retention.
	Gone bool
	// Tried lists the dials that have failed since the link was last up, each as the ids of the
	// dialling and the dialled node; see Attempt (protocol C11).
	Tried []string
	// FullState is true if the link is dialled in a full state, the only command with which the node
	// uses its own connection settings.
	FullState bool
	// Exhausted is true if dials have failed for every pair of source node and endpoint, or for as many
	// as the leader tries, since the two groups last had a link that was up. Links that replace this
	// one inherit the flag until one is up.
	Exhausted bool
	// Avoided is true if paths avoid the pair of groups until the link is up: it has never been up, a
	// dial has failed, or the node at one end has lost its session (protocol N4).
	Avoided bool
	// Tested is true if the endpoint has answered a test dial from the source group (protocol C7).
	Tested bool
	// HungAt is the log index at which the source was found to hang in this link's dial. It is 0 if it
	// never hung, or has answered since.
	HungAt uint64
	// DisputedBy is a node that claims the accepting end although DestNode is another node. The leader
	// then reads the source's connection list (protocol L2).
	DisputedBy string
	// MovedFrom is the drained node whose link this one replaces (protocol D7).
	MovedFrom string
	// LastResort is true if the link ends at a drained node because the alternatives have failed. A
	// drain does not move it again.
	LastResort bool
	// Losses is the current series of connection losses between the two groups. Links that replace this
	// one inherit it.
	Losses Losses
	// Unclaimed is true if the link replaces one whose connection no node claimed, and has not been up yet.
	Unclaimed bool
}

// Live reports whether the link is still wanted, that is, not deleted.
func (l *Link) Live() bool { return l.Status != LinkDeleted }

// NeedsCredentials reports whether the source needs its local credentials to
// dial, so that only a full state can carry the link (protocol C5).
func (l *Link) NeedsCredentials() bool {
	return l.FullState || l.TLSRequired || l.AuthMethod != slimcppb.AuthMethod_AUTH_METHOD_NONE
}

// RevisionAt returns the link's revision at the node's end, or 0 if the link does not end at the node.
func (l *Link) RevisionAt(nodeID string) uint64 {
	switch nodeID {
	case l.SourceNode:
		return l.SourceRevision
	case l.DestNode:
		return l.DestRevision
	}
	return 0
}

// PeerOf returns the node at the other end, empty if it is not known.
func (l *Link) PeerOf(nodeID string) string {
	if nodeID == l.SourceNode {
		return l.DestNode
	}
	return l.SourceNode
}

// PeerGroup returns the group at the other end.
func (l *Link) PeerGroup(group string) string {
	if group == l.SourceGroup {
		return l.DestGroup
	}
	return l.SourceGroup
}

// End returns the node at the group's end of the link.
func (l *Link) End(group string) string {
	switch group {
	case l.SourceGroup:
		return l.SourceNode
	case l.DestGroup:
		return l.DestNode
	}
	return ""
}

// Announcer is a node that announces a name.
type Announcer struct {
	NodeID string
	Group  string
	// First is the log position of the node's first announcement of the name since it last withdrew it.
	// It orders the announcers by age (protocol N2).
	First Position
	// Epoch is the highest epoch of a session that has announced the name (protocol S3).
	Epoch uint64
	// SaidAt is the log index at which the node last announced the name.
	SaidAt uint64
	// Replayed is true if the session has announced the name only in the list that a node repeats after
	// registering, or if the name has had another announcer. Repeated is true if the name was announced
	// more than once. In both cases the node may withdraw the name although an application still serves
	// it (protocol N7).
	Replayed, Repeated bool
	// UnverifiedAt is the log index of a withdrawal that has yet to be checked against the node's route list, or 0.
	UnverifiedAt uint64
}

// Position identifies a command in the log: the entry's index, and the command's position within the entry.
type Position struct {
	Index   uint64
	Command uint32
}

// Compare orders positions.
func (p Position) Compare(other Position) int {
	return cmp.Or(cmp.Compare(p.Index, other.Index), cmp.Compare(p.Command, other.Command))
}

// NameRecord is an announced name.
type NameRecord struct {
	Name      Name
	Key       NameKey // the interned form of Name
	Revision  uint64
	UpdatedAt time.Time
	// Announcers are the nodes that announce the name, oldest first.
	Announcers []Announcer
	// origin is the interned list of the announcing groups. Without it, a scan of all names would spend
	// most of its time following pointers to the announcers.
	origin groupsKey
	// away is true if all announcing nodes are marked as away (long disconnected). It is derived from
	// the nodes, and is in no snapshot.
	away bool
	// ruled caches the result of ClassOf for the name, under the rules for names that a reader used last.
	ruled *atomic.Pointer[cachedClass]
}

// Groups returns the announcing groups, each once, in the order of their oldest announcers.
func (r *NameRecord) Groups() []string { return announcingGroups(r.Announcers) }

func announcingGroups(announcers []Announcer) []string {
	if len(announcers) == 1 && announcers[0].Group != "" { // fast path: true of nearly every name, and called for each route
		return []string{announcers[0].Group}
	}
	groups := make([]string, 0, min(len(announcers), 16))
	known := map[string]struct{}{}
	for _, announcer := range announcers {
		if _, ok := known[announcer.Group]; ok || announcer.Group == "" {
			continue
		}
		known[announcer.Group] = struct{}{}
		groups = append(groups, announcer.Group)
	}
	return groups
}

// Tombstone records a withdrawn announcement, so that listings can show it and the leader can check
// that its routes are deleted (protocol N9).
type Tombstone struct {
	Name      Name
	Announcer Announcer
	Revision  uint64
	RemovedAt time.Time
}

// Compare orders tombstones by name, then node.
func (t *Tombstone) Compare(other *Tombstone) int {
	return cmp.Or(t.Name.Compare(other.Name), strings.Compare(t.Announcer.NodeID, other.Announcer.NodeID))
}

// Group counts the nodes of a group. A group has such a record while it has any node record.
type Group struct {
	Name      string
	Nodes     int // all node records, departed ones included
	Present   int // nodes that have neither departed nor are leaving
	Connected int // nodes with a session
	Dialable  int // present nodes with an external endpoint

	drainedOrAside int // present nodes that are drained or have stepped aside
}

// UnlinkedGroup is a group whose links have yet to be created or deleted to match the topology. That
// work goes through the other groups in order of name, and resumes at NextPeer.
type UnlinkedGroup struct {
	Group    string
	NextPeer string
}

// Segment is a segment of the API-managed topology.
type Segment struct {
	Name  string
	Edges [][2]string // sorted; the two groups of each edge are sorted too
}

// Secret is the shared secret with which nodes prove their group at registration.
type Secret struct {
	Group string
	Value []byte
	KeyID string // id of the key that encrypts Value; empty for plaintext
	Index uint64
	// Digest is a hash of the value that is the same under every key. It is empty before schema 13.
	Digest []byte
	// Old is the previous secret, or nil. It must not be changed.
	Old *slimcppb.GroupSecret
}

// usedToken is a registration token that opened a session.
type usedToken struct {
	hash    string
	session SessionName
	expires time.Time
}
