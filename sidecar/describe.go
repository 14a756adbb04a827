package sidecar

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/network/dial"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/links/outbound"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// This file tells what is wrong with a site from what its own machine knows.

const (
	loss, unknown = slimcppb.Impact_IMPACT_LOSS, slimcppb.Impact_IMPACT_UNKNOWN
	none          = slimcppb.Impact_IMPACT_NONE

	hungNodeRemedy = "restart the node, and then check that its applications have connected again"
)

type timedError struct {
	finding *slimcppb.Finding
	at      time.Time
}

// RecordError keeps an error as the latest, which Describe shows.
func (s *Sidecar) RecordError(finding *slimcppb.Finding) {
	s.lastError.Store(&timedError{finding, time.Now()})
}

// NewFinding returns a finding of a site about itself.
func NewFinding(reason slimcppb.Reason, impact slimcppb.Impact, cause, remedy string) *slimcppb.Finding {
	return &slimcppb.Finding{Reason: reason, Impact: impact, Cause: note.OneLine(cause), Remedy: remedy}
}

// attachFailureFinding explains why no replica serves the node. Settings that have worked before are not
// blamed, since a load balancer without replicas fails a handshake as a wrong port does.
func attachFailureFinding(err error, hasWorked bool) *slimcppb.Finding {
	refused := func(impact slimcppb.Impact, remedy string) *slimcppb.Finding {
		return NewFinding(slimcppb.Reason_REASON_NODE_REFUSED, impact, err.Error(), remedy)
	}
	switch {
	case errors.Is(err, errEvicted):
		return refused(loss, "stop the node, or ask the cluster's operator to let it in again")
	case errors.Is(err, errRevoked):
		return refused(loss, "give the sidecar its group's present secret, or join with a new invitation")
	case errors.Is(err, errRefused):
		return refused(unknown, "check the site's secret and its clock; the cluster's operator sees the exact cause")
	}
	remedy := "check the network, and that most replicas run; do not restart the site, since its links may still work"
	if !hasWorked || dial.ReadCallFailure(err).UnknownAuthority {
		remedy = cmp.Or(hintFor(err), "check that the replicas run, the firewall, and controller.endpoint")
	}
	return NewFinding(slimcppb.Reason_REASON_NODE_DISCONNECTED, unknown, "the sidecar reaches no replica: "+err.Error(), remedy)
}

func nodeFailureFinding(cause error) *slimcppb.Finding {
	return NewFinding(slimcppb.Reason_REASON_NODE_DISCONNECTED, loss, "the node has crashed or hung, or was stopped without a step-aside: "+cause.Error(),
		"read the node's log, and check that its applications have connected again")
}

// Describe returns the state of the node, its replica and its links, with the findings about them. It
// asks the node, and waits up to nodeAnswerTimeout for it.
func (s *Sidecar) Describe(ctx context.Context) *slimcppb.SiteStatus {
	site := &slimcppb.SiteStatus{Version: s.options.Version, Node: &slimcppb.SiteNode{}, Replica: &slimcppb.SiteReplica{}}
	if last := s.lastError.Load(); last != nil {
		site.LastError, site.LastErrorUnixNanos = last.finding, last.at.UnixNano()
	}
	defer s.addReportedWarnings(site)
	n := s.node.Load()
	if n == nil {
		site.Findings = append(site.Findings, NewFinding(slimcppb.Reason_REASON_NODE_DISCONNECTED, loss,
			"the node is not connected to its sidecar", "start the node, or read its log; if it hangs, "+hungNodeRemedy))
		return site
	}
	site.Node.NodeId, site.Node.Connected = note.OneLine(fsm.NodeID(n.registration.GetDomainName(), n.registration.GetNodeId())), true
	n.describeReplica(site)
	n.describeConnections(ctx, site)
	return site
}

// addReportedWarnings adds what the sidecar also reports to the cluster.
func (s *Sidecar) addReportedWarnings(site *slimcppb.SiteStatus) {
	report := s.statusReport()
	if failure := report.GetWriteFailure(); failure != "" {
		site.Findings = append(site.Findings, NewFinding(slimcppb.Reason_REASON_SIDECAR_CANNOT_WRITE, none,
			"the sidecar cannot write "+failure, "free space, or correct the permissions"))
	}
	if unreached := report.GetUnreached(); unreached != "" {
		site.Findings = append(site.Findings, NewFinding(slimcppb.Reason_REASON_REPLICAS_UNREACHED, none,
			"the sidecar reaches only one replica, and not "+unreached, "let it reach every replica, before that one stops"))
	}
}

func (n *node) describeReplica(site *slimcppb.SiteStatus) {
	attached, detachedFor, hold := n.holdTimer.status()
	if last := n.replica.Load(); attached && last != nil {
		site.Replica = proto.CloneOf(last)
	}
	site.Replica.Attached, site.Replica.AloneSeconds, site.Replica.HoldSeconds = attached, uint64(detachedFor.Seconds()), uint64(hold.Seconds())
	if !attached {
		site.Findings = append(site.Findings, cmp.Or(n.attachFailure.Load(), NewFinding(slimcppb.Reason_REASON_NODE_DISCONNECTED, unknown,
			"no replica has served the node yet", "wait; if this lasts, the cluster has no quorum or has reached a limit")))
	}
}

func (n *node) describeConnections(ctx context.Context, site *slimcppb.SiteStatus) {
	ctx, cancel := context.WithTimeout(ctx, nodeAnswerTimeout)
	defer cancel()
	trust := n.sidecar.options.LinkTrust
	accepted := trust.AcceptedLinks()
	site.Node.Answers = n.listConnections(ctx, func(entry *controllerpb.ConnectionEntry) {
		switch entry.GetConnectionType() {
		case controllerpb.ConnectionType_CONNECTION_TYPE_EDGE:
			site.Node.Applications++
		case controllerpb.ConnectionType_CONNECTION_TYPE_PEER:
			site.Node.Peers++
		case controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE:
			link := &slimcppb.SiteLink{Accepted: true, Up: true}
			if entry.GetDirection() == controllerpb.ConnectionDirection_CONNECTION_DIRECTION_OUTGOING {
				link = &slimcppb.SiteLink{Address: outbound.AddressIn(entry.GetConfigData()), Up: true}
			}
			site.Links = append(site.Links, cmp.Or(accepted[entry.GetLinkId()], link))
		case controllerpb.ConnectionType_CONNECTION_TYPE_LOCAL:
		}
	})
	failing := n.failingLinks(site.GetLinks())
	// A peer may have the group's links. A node that is told to dial is a gateway itself.
	isLinked := len(site.GetLinks()) > 0 || site.GetNode().GetPeers() > 0 && len(failing) == 0
	site.Links = append(site.Links, failing...)
	for _, link := range site.GetLinks() {
		link.Group = note.OneLine(cmp.Or(link.GetGroup(), trust.GroupAt(link.GetAddress())))
	}
	slices.SortFunc(site.GetLinks(), func(a, b *slimcppb.SiteLink) int {
		return cmp.Or(cmp.Compare(a.GetGroup(), b.GetGroup()), cmp.Compare(a.GetAddress(), b.GetAddress()))
	})
	if !site.GetNode().GetAnswers() {
		site.Findings = append(site.Findings, NewFinding(slimcppb.Reason_REASON_NODE_SILENT, unknown,
			fmt.Sprintf("the node has not answered within %v", nodeAnswerTimeout), "if this lasts, "+hungNodeRemedy))
		return
	}
	site.Findings = append(site.Findings, linkFindings(failing, isLinked, site.GetReplica().GetAttached())...)
}

// failingLinks returns a link for each address that the node cannot dial, and has no link with.
func (n *node) failingLinks(up []*slimcppb.SiteLink) (failing []*slimcppb.SiteLink) {
	dials := n.sidecar.options.Dials
	if dials == nil {
		return nil
	}
	for _, failure := range dials.Failures() {
		if !slices.ContainsFunc(up, func(link *slimcppb.SiteLink) bool { return link.GetAddress() == failure.Address }) {
			failing = append(failing, &slimcppb.SiteLink{Address: failure.Address, Error: note.OneLine(failure.Message)})
		}
	}
	return failing
}

// linkFindings only warns of a failing link while the site has another, as the fleet's status does of a standby hub.
func linkFindings(failing []*slimcppb.SiteLink, isLinked, isAttached bool) (findings []*slimcppb.Finding) {
	impact := loss
	if isLinked {
		impact = none
	}
	for _, link := range failing {
		cause := fmt.Sprintf("the node cannot dial %s: %s", link.GetAddress(), link.GetError())
		findings = append(findings, NewFinding(slimcppb.Reason_REASON_LINK_FAILED, impact, cause,
			"let the site's firewall pass that address; if it does, tell the cluster's operator"))
	}
	if isLinked || len(failing) > 0 {
		return findings
	}
	remedy := "wait; if this lasts, ask the cluster's operator whether the hubs run, and whether the topology links this group"
	if !isAttached {
		remedy = "get a replica to serve the node first"
	}
	return []*slimcppb.Finding{NewFinding(slimcppb.Reason_REASON_LINK_PENDING, loss, "the node has no link, and reaches no other site", remedy)}
}
