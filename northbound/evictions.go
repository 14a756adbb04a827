package northbound

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// splitNodeID splits a full node id into group and local id. Only the id of a node with a group has a
// slash (protocol A8).
func splitNodeID(id string) (group, node string) {
	if group, node, found := strings.Cut(id, "/"); found {
		return group, node
	}
	return "", id
}

// parseEvictionTarget returns the group and the node that an Evict or Allow request names. It also
// returns the mutation for the request, with its audit fields and any argument error; the caller adds
// the command.
func parseEvictionTarget(verb, group, id string) (_, node string, m mutation) {
	m = mutation{auditAction: verb + " group", auditKeyValues: []any{"group", group}}
	if (group == "") == (id == "") {
		m.argErr = argumentError("give either a group or a node")
	}
	if id != "" {
		group, node = splitNodeID(id)
		m.auditAction, m.auditKeyValues = verb+" node", []any{"node", id}
	}
	if err := fsm.CheckEviction(group, node); err != nil || id != "" && (node == "" || fsm.NodeID(group, node) != id) {
		m.argErr = cmp.Or(m.argErr, argumentError("no node can have %s %q", m.auditKeyValues[0], shortenValue(cmp.Or(id, group))))
	}
	return group, node, m
}

// Evict removes a node or a group, and keeps it from registering again (protocol D5).
func (s *Service) Evict(ctx context.Context, request *slimcppb.EvictRequest) (*slimcppb.SiteChange, error) {
	response := &slimcppb.SiteChange{}
	group, node, m := parseEvictionTarget("evict", request.GetGroup(), request.GetNodeId())
	m.command = &slimcppb.Command{Payload: &slimcppb.Command_Evict{Evict: &slimcppb.Evict{Group: group, Node: node}}}
	var revoked revocation
	m.validate = func(view *fsm.View) error {
		if node == "" { // A single node has no key of its own, which a hub could refuse.
			revoked = revocation{view, []string{group}}
		}
		response.Notes = evictionWarnings(view, group, node)
		switch {
		case request.GetForce(), view.Evicted(group, node):
			return nil
		case s.isInMemoryByDefault:
			return errorWithText(errNeedsForce, "the replica's file has no database, so a restart would forget the eviction: "+
				"add database: {type: raft, path: DIRECTORY}, or evict until the next restart with --force")
		case s.refusedRegistrationOf(view, request.GetNodeId()) != nil:
			return nil
		}
		return checkNodeAndGroupExist(view, request.GetNodeId(), request.GetGroup()) // A misspelt name must not look like a successful eviction.
	}
	m.isDone = func(view *fsm.View) bool {
		eviction, evicted := view.Eviction(group, node)
		return evicted && !eviction.UntilSecret && (node != "" || !s.hasOpenInvitation(view, group))
	}
	if err := s.mutateAdmission(ctx, m); err != nil {
		return nil, err
	}
	response.MissedBy = s.hubsMissing(ctx, revoked)
	return response, nil
}

// evictionWarnings returns warnings about the side effects of an eviction, and about what it does not prevent.
func evictionWarnings(view *fsm.View, group, local string) (notes []string) {
	switch kind := view.Fleet().GetRegistrationAuth(); {
	case kind == "" || kind == fsm.NoAuth:
		notes = append(notes, "nodes do not authenticate, so one can come back under another id or group: set topology.registration_auth")
	case local != "" && kind == fsm.SharedSecret:
		notes = append(notes, `with the secret of its group the node can come back under another id: change the secret with "slim-cp group add --keep-old", and end the old one when the other nodes have the new`)
	case local != "":
		notes = append(notes, "without match_node_id, the node can come back under another id while SPIRE vouches for it")
	}
	notes = append(notes, cutOffNodeWarnings(view, group, local)...)
	return truncateLines(notes, maxWarningsPerKind)
}

// cutOffNodeWarnings returns warnings about the cut-off nodes that cannot learn of the eviction of a
// node or group, and about the links and keys that they keep.
func cutOffNodeWarnings(view *fsm.View, group, local string) (notes []string) {
	note := func(node *fsm.Node, keeps, whose string) {
		notes = append(notes, fmt.Sprintf("node %s is %s: it %s group %s until its sidecar reaches a replica, or sessions.hold is over",
			node.ID, diagnose.CutOffMark(node), keeps, whose))
	}
	// A cut-off hub still accepts an evicted group's mTLS key, even while the two have no link. This
	// applies only to groups: a single node has no key of its own.
	for _, hub := range (revocation{view, []string{group}}).hubs() {
		if local == "" && diagnose.IsCutOff(hub) {
			note(hub, "admits the key of", group)
		}
	}
	for link := range view.Links() {
		concerned := (link.SourceGroup == group || link.DestGroup == group) && (local == "" || link.End(group) == fsm.NodeID(group, local))
		source, ok := view.Node(link.SourceNode)
		switch {
		case !ok || !concerned || link.Gone || !diagnose.IsCutOff(source):
		case !isClosedByAcceptor(view, link, local == "" || link.DestGroup == group):
			note(source, "keeps its link to", link.DestGroup)
		case link.DestGroup == group && local == "": // An evicted hub that ignores its eviction can accept the link again.
			note(source, "trusts the key of", group)
		}
	}
	return notes
}

// isClosedByAcceptor reports whether the accepting end closes a link at an eviction. A node cannot do
// that. A sidecar with mTLS does, if it learns of an eviction that concerns it: the eviction of a whole
// neighbouring group, or its own.
func isClosedByAcceptor(view *fsm.View, link *fsm.Link, concernsAcceptor bool) bool {
	acceptor, ok := view.Node(cmp.Or(link.DestNode, link.EndpointNode))
	return ok && concernsAcceptor && sidecarAcceptsLinks(acceptor) && !diagnose.IsCutOff(acceptor)
}

// sidecarAcceptsLinks reports whether the links that other groups dial to a node are accepted by its
// sidecar, with mTLS.
func sidecarAcceptsLinks(node *fsm.Node) bool {
	detail, _ := node.ExternalDetail()
	return detail.MTLS
}

// Allow ends an eviction.
func (s *Service) Allow(ctx context.Context, request *slimcppb.AllowRequest) (*slimcppb.SiteChange, error) {
	response := &slimcppb.SiteChange{}
	group, node, m := parseEvictionTarget("allow", request.GetGroup(), request.GetNodeId())
	m.command = &slimcppb.Command{Payload: &slimcppb.Command_Allow{Allow: &slimcppb.Allow{Group: group, Node: node}}}
	m.validate = func(view *fsm.View) error {
		if _, evicted := view.Eviction(group, node); !evicted {
			isKnown := checkNodeAndGroupExist(view, request.GetNodeId(), request.GetGroup()) == nil || wasMadeBefore(view, m.auditAction, m.auditKeyValues...)
			if isOwnCommand(ctx) && isKnown && !view.Evicted(group, node) && !isRetriedRequest(ctx, view) {
				return errUnchanged
			}
			text := strings.Join(append([]string{fmt.Sprintf("%s %s has no eviction of its own", m.auditKeyValues...)}, groupEvictedWarning(view, group)...), "; ")
			return errorUnlessRetriedRequest(ctx, view, errorWithText(errNotFound, "%s", text))
		}
		response.Notes = returnNotes(view, group, node, s.now())
		if _, has := view.Secret(group); !has && requireSharedSecrets(view) == nil {
			response.Notes = append(response.Notes, fmt.Sprintf("group %s has no secret, so its nodes are still refused", group))
		} else if node == "" && requireSharedSecrets(view) == nil {
			response.Notes = append(response.Notes, "every machine that has the group's secret can return: "+
				`to replace a lost one, evict the group and use "slim-cp group invite --replace"`)
		}
		if node != "" {
			response.Notes = append(response.Notes, groupEvictedWarning(view, group)...)
		}
		return nil
	}
	return response, s.mutateAdmission(ctx, m)
}

// returnNotes says which nodes return by themselves when the eviction of a node or a group ends. It names
// those that are still trying, since somebody may have left one running that is not meant to return.
func returnNotes(view *fsm.View, group, local string, now time.Time) []string {
	var trying []string
	for _, lockout := range view.Lockouts(now) {
		isAllowed := lockout.GetGroup() == group && (local == "" || lockout.GetNodeId() == fsm.NodeID(group, local))
		if isAllowed && fsm.IsRetrying(lockout, now) {
			trying = append(trying, fmt.Sprintf("node %s from %s was trying to register, and returns if it still runs",
				lockout.GetNodeId(), lockout.GetAddress()))
		}
	}
	return append(truncateLines(trying, maxWarningsPerKind),
		"nodes that still run return by themselves; restart the nodes that have no sidecar and are older than SLIM 3.6.1")
}

// groupEvictedWarning returns a warning that a group is evicted, or nil if it is not.
func groupEvictedWarning(view *fsm.View, group string) []string {
	if eviction, evicted := view.Eviction(group, ""); evicted {
		return []string{evictionText(eviction)}
	}
	return nil
}

func evictionText(eviction fsm.Eviction) string {
	switch {
	case eviction.Node != "":
		return fmt.Sprintf(`node %s is evicted until "slim-cp node allow"`, fsm.NodeID(eviction.Group, eviction.Node))
	case eviction.UntilSecret:
		return fmt.Sprintf("group %s is evicted until it gets a secret", eviction.Group)
	}
	return fmt.Sprintf(`group %s is evicted until "slim-cp group allow"`, eviction.Group)
}

// ListEvictions streams the evicted nodes and groups.
func (s *Service) ListEvictions(_ *slimcppb.ListEvictionsRequest, stream grpc.ServerStreamingServer[slimcppb.Eviction]) error {
	view, err := s.viewForCall(stream.Context())
	if err != nil {
		return err
	}
	for eviction := range view.Evictions() {
		entry := &slimcppb.Eviction{Group: eviction.Group, UntilSecret: eviction.UntilSecret, TimeUnixNanos: unixNanos(eviction.At)}
		if eviction.Node != "" {
			entry.NodeId = fsm.NodeID(eviction.Group, eviction.Node)
		}
		if err := stream.Send(entry); err != nil {
			return err
		}
	}
	return nil
}
