package resync

// Reason is why a node's lists are read. It also determines which lists are read, and whether commands
// wait for them.
type Reason uint8

// For these reasons the leader does not know what the node has installed. Both lists are read before any command.
const (
	// NewSession is the first read of a session's lists, or the read after the session's first command
	// (protocol C3). It is also a new leader's first read of a node whose route list it cannot do
	// without.
	NewSession Reason = iota
	// RequestFailed follows a request that failed, or whose answer came too late (protocol C9).
	RequestFailed
	// OutcomeNotRecorded is the read after the proposal that records a node's answer was not committed.
	OutcomeNotRecorded
	// ConnectionsDiffer follows a list of connections that is not as the mirror or the state has it.
	ConnectionsDiffer
	// DigestDiffers is the read after the checksums of a route list did not match the mirror. It lists
	// the routes one by one.
	DigestDiffers
	// LinkRedialled follows a new connection of a link over which the node had routes (protocol L1).
	LinkRedialled
	// ConnectionMissing follows the answer that the node has no connection of a link (protocol C10).
	ConnectionMissing
	// DeletionUnproven follows a deletion that was refused, or whose route the node may have had twice.
	DeletionUnproven
	// FullState is the read after each full state, and before one if the mirror is only a guess (protocol C5).
	FullState

	// ConnectionsOnlyStart is the first read of a driver that can begin without the node's route list,
	// as after an election in a large fleet. Commands wait only for the connections (protocol C15).
	ConnectionsOnlyStart

	// For the next reasons both lists are read, and commands go on until the limiter permits that read.

	// VerifyGuessedRoutes is the read that verifies a mirror which a new driver has guessed or taken
	// from the sidecar's ledger. It is due after a while, or at once if the routes of some names are
	// still unknown.
	VerifyGuessedRoutes
	// RecentRegistration is the read of a node that registered shortly before an election, so that the
	// earlier leader may not have checked its names.
	RecentRegistration
	// NamesNotReannounced is the read that finds the names which ended while the node had no stream. It
	// is due 5 s after a driver began without the route list, if the state has a name that the node has
	// not announced again (protocol N8).
	NamesNotReannounced
	// AnnouncementBurst follows so many announcements at once that the node may have dropped some (protocol N8).
	AnnouncementBurst
	// UnverifiedWithdrawal finds out whether an application has ended, or the node has only lost a
	// route of the same name. A node sends the same withdrawal for both (protocol N7).
	UnverifiedWithdrawal
	// LostRoute follows a withdrawal that hints at the loss of a link (protocol N7).
	LostRoute
	// NameFixNotRecorded is the read after a proposal that corrects the node's names from its route
	// list was not committed.
	NameFixNotRecorded
	// InheritedRoute follows the deletion of a route that an earlier leader may have set twice.
	InheritedRoute
	// PinUnproven is the read that checks a pinned route: after pinning has failed, and after the first
	// pins of a session (protocol N14).
	PinUnproven
	// DuplicateConnection is due each second while the node lists two connections of a link (protocol C12).
	DuplicateConnection
	// LinkStateUnclear reads the source of a link that is unclaimed, disputed, missing at its other end or
	// about to be replaced. Only the source knows whether a link is up (protocol L2).
	LinkStateUnclear
	// CapacityForNames is the read that finds the node's names which were refused at a limit, once they
	// fit (protocol A12).
	CapacityForNames
	// RouteSweep is the read of every tenth sweep, which includes the routes. It finds what no event
	// has reported (protocol C15).
	RouteSweep

	// For the next reasons only the connections are read, and commands go on.

	// Sweep is the periodic read of a node's connections, once in each reconcile_period.
	Sweep
	// SoonAfterRegistration is the read 1 s after a node with links has registered. It finds links that
	// only seem to be up: a node acknowledges the dial of a link whose old connection is still closing,
	// and does not report that connection's end (protocol C3).
	SoonAfterRegistration
	// LaterAfterRegistration repeats the read of SoonAfterRegistration after 5 s.
	LaterAfterRegistration
	// LinkEndedAtSource reads the accepting end of a link that its source no longer has.
	LinkEndedAtSource
	// OrphanLink reads the source of a connection that belongs to no link. Only the source can end it
	// (protocol L4). The other end names the source without its group, so all nodes with that id are
	// read.
	OrphanLink
	// SignOfLife checks that a node answers, before a failed dial to its endpoint is repeated (protocol C7).
	SignOfLife

	// The last reasons are only counted. A caller waits for these answers, so they bypass the Schedule.

	// Overdue probes a node that has not answered a command (protocol C9).
	Overdue
	// Operator is a read that an operator has requested, as by "route list -n NODE".
	Operator
	// PeerQuery reads which names the node still routes to a sibling (package release).
	PeerQuery
	// SiblingCutOff reads whether a sibling or a neighbour without a session is still connected to the node (package liveness).
	SiblingCutOff
	// SiblingCheck compares the routes between the nodes of a group (package siblings).
	SiblingCheck

	reasonCount
)

// reasons has, for each reason, its label in the metric and the lists that are read for it.
var reasons = [reasonCount]struct {
	label string
	reads readMode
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
	ConnectionsOnlyStart:   {"short_start", readConnectionsFirst},
	VerifyGuessedRoutes:    {"assumed_routes", readBoth},
	RecentRegistration:     {"recent_registration", readBoth},
	NamesNotReannounced:    {"names_not_repeated", readBoth},
	AnnouncementBurst:      {"burst", readBoth},
	UnverifiedWithdrawal:   {"unconfirmed_withdrawal", readBoth},
	LostRoute:              {"lost_route", readBoth},
	NameFixNotRecorded:     {"audit_not_recorded", readBoth},
	InheritedRoute:         {"inherited_route", readBoth},
	PinUnproven:            {"pin_unproven", readBoth},
	DuplicateConnection:    {"duplicate_connection", readBoth},
	LinkStateUnclear:       {"link_in_doubt", readBoth},
	CapacityForNames:       {"room_for_names", readBoth},
	RouteSweep:             {"route_sweep", readBoth},
	Sweep:                  {"sweep", readConnections},
	SoonAfterRegistration:  {"soon_after_registration", readConnections},
	LaterAfterRegistration: {"later_after_registration", readConnections},
	LinkEndedAtSource:      {"link_left", readConnections},
	OrphanLink:             {"orphan_link", readConnections},
	SignOfLife:             {"sign_of_life", readConnections},
	Overdue:                {label: "overdue"},
	Operator:               {label: "operator"},
	PeerQuery:              {label: "peer_query"},
	SiblingCutOff:          {label: "sibling_cut_off"},
	SiblingCheck:           {label: "sibling_check"},
}

func (r Reason) String() string { return reasons[r].label }

// Labels returns the metric labels of all reasons.
func Labels() (labels []string) {
	for reason := range reasonCount {
		labels = append(labels, reason.String())
	}
	return labels
}
