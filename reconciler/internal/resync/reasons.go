package resync

// Reason is why a node's lists are read. It also says which lists, and whether commands wait for them.
type Reason uint8

// For these reasons the leader does not know what the node holds. Both lists are read before any command.
const (
	// NewSession is the first read of a session, or the one after its first command (protocol C3). It is
	// also a new leader's first read of a node that allows no short start.
	NewSession Reason = iota
	// RequestFailed follows a request that failed, or whose answer came too late (protocol C9).
	RequestFailed
	// OutcomeNotRecorded follows an answer of the node that the log did not take.
	OutcomeNotRecorded
	// ConnectionsDiffer follows a list of connections that is not as the mirror or the state has it.
	ConnectionsDiffer
	// DigestDiffers follows a sum of routes that is not the mirror's. This read has them one by one.
	DigestDiffers
	// LinkRedialled follows a new connection of a link over which the node had routes (protocol L1).
	LinkRedialled
	// ConnectionMissing follows the answer that the node has no connection of a link (protocol C10).
	ConnectionMissing
	// DeletionUnproven follows a deletion that was refused, or whose route the node may have had twice.
	DeletionUnproven
	// FullState follows each full state, and precedes one while the mirror is only assumed (protocol C5).
	FullState

	// ShortStart is the first read of a driver that can do without the routes, as after an election in a
	// large fleet. Commands wait only for the connections (protocol C15).
	ShortStart

	// For the next reasons both lists are read, and commands go on until that has its turn.

	// AssumedRoutes checks the routes that a driver has taken over, some time after its short start. It
	// is due at once if some were unconfirmed, and no sidecar has recalled them.
	AssumedRoutes
	// RecentRegistration follows the short start of a node whose names the earlier leader may not have read.
	RecentRegistration
	// NamesNotRepeated finds the names that ended while the node had no stream. It is due 5 s after a short
	// start, if the state has a name that the node has not announced again (protocol N8).
	NamesNotRepeated
	// Burst follows so many announcements at once that the node may have dropped some (protocol N8).
	Burst
	// UnconfirmedWithdrawal tells whether an application has ended, or the node has only lost a route of
	// the same name. A node reports both in the same words (protocol N7).
	UnconfirmedWithdrawal
	// LostRoute follows a withdrawal that hints at the loss of a link (protocol N7).
	LostRoute
	// AuditNotRecorded follows names of a list that the log did not take.
	AuditNotRecorded
	// InheritedRoute follows the deletion of a route that an earlier leader may have set twice.
	InheritedRoute
	// PinUnproven follows a pin that has failed, and the first ones of a session (protocol N14).
	PinUnproven
	// DuplicateConnection is due each second while the node lists two connections of a link (protocol C12).
	DuplicateConnection
	// LinkInDoubt asks the source of a link that is unclaimed, disputed, missing at its other end or about
	// to be replaced. Only the source knows whether a link is up (protocol L2).
	LinkInDoubt
	// RoomForNames brings in the names that a limit has kept out (protocol A12).
	RoomForNames
	// RouteSweep is every tenth sweep. It finds what no event has reported (protocol C15).
	RouteSweep

	// For the next reasons only the connections are read, and commands go on.

	// Sweep is due once in each reconcile_period.
	Sweep
	// SoonAfterRegistration is due after 1 s at a node with links. An old connection dies unreported, and
	// the dial of an id that is still dying is acknowledged as a success (protocol C3).
	SoonAfterRegistration
	// LaterAfterRegistration repeats that after 5 s.
	LaterAfterRegistration
	// LinkLeft asks the accepting end of a link that the source has let go of.
	LinkLeft
	// OrphanLink asks the source of a connection that belongs to no link. Only it can end that (protocol L4).
	// The other end names the source without its group, so all nodes with that id are asked.
	OrphanLink
	// SignOfLife asks a node at whose endpoint a dial has failed, before it is dialled again (protocol C7).
	SignOfLife

	// The last reasons are only counted. Somebody waits for these answers, so they pass by the Schedule.

	// Overdue probes a node that has not answered a command (protocol C9).
	Overdue
	// Operator is a command such as "route list -n NODE".
	Operator
	// PeerQuery asks which names a sibling still offers (package release).
	PeerQuery
	// SiblingCutOff asks whether a sibling without a session is still a peer (package liveness).
	SiblingCutOff
	// SiblingCheck compares the routes between the nodes of a group (package siblings).
	SiblingCheck

	reasonCount
)

// reasons has the label of each reason in the metric, and what it reads.
var reasons = [reasonCount]struct {
	label string
	reads reading
}{
	NewSession:             {"new_session", readBothFirst},
	RequestFailed:          {"request_failed", readBothFirst},
	OutcomeNotRecorded:     {"outcome_not_recorded", readBothFirst},
	ConnectionsDiffer:      {"connections_differ", readBothFirst},
	DigestDiffers:          {"digest_differs", readBothFirst},
	LinkRedialled:          {"link_redialled", readBothFirst},
	ConnectionMissing:      {"connection_missing", readBothFirst},
	DeletionUnproven:       {"deletion_unproven", readBothFirst},
	FullState:              {"full_state", readBothFirst},
	ShortStart:             {"short_start", readConnectionsFirst},
	AssumedRoutes:          {"assumed_routes", readBoth},
	RecentRegistration:     {"recent_registration", readBoth},
	NamesNotRepeated:       {"names_not_repeated", readBoth},
	Burst:                  {"burst", readBoth},
	UnconfirmedWithdrawal:  {"unconfirmed_withdrawal", readBoth},
	LostRoute:              {"lost_route", readBoth},
	AuditNotRecorded:       {"audit_not_recorded", readBoth},
	InheritedRoute:         {"inherited_route", readBoth},
	PinUnproven:            {"pin_unproven", readBoth},
	DuplicateConnection:    {"duplicate_connection", readBoth},
	LinkInDoubt:            {"link_in_doubt", readBoth},
	RoomForNames:           {"room_for_names", readBoth},
	RouteSweep:             {"route_sweep", readBoth},
	Sweep:                  {"sweep", readConnections},
	SoonAfterRegistration:  {"soon_after_registration", readConnections},
	LaterAfterRegistration: {"later_after_registration", readConnections},
	LinkLeft:               {"link_left", readConnections},
	OrphanLink:             {"orphan_link", readConnections},
	SignOfLife:             {"sign_of_life", readConnections},
	Overdue:                {label: "overdue"},
	Operator:               {label: "operator"},
	PeerQuery:              {label: "peer_query"},
	SiblingCutOff:          {label: "sibling_cut_off"},
	SiblingCheck:           {label: "sibling_check"},
}

func (r Reason) String() string { return reasons[r].label }

// Labels returns those of all reasons.
func Labels() (labels []string) {
	for reason := range reasonCount {
		labels = append(labels, reason.String())
	}
	return labels
}
