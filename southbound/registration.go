package southbound

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/text/shorten"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/southbound/push"
	"github.com/slim-cp/slim-cp/southbound/redact"
)

const (
	// maxDetailBytes and maxReportedLinks make a registration fit into one log command, whatever the
	// node sends. Further links are claimed one by one.
	maxDetailBytes   = 64 << 10
	maxReportedLinks = 10_000
	// maxListedLinks bounds the link ids that one stream remembers from its registration. A node has at
	// most one link per other group.
	maxListedLinks = 100_000
	linkIDBytes    = 36
	// maxLoggedBytes is the length at which a value from a node is truncated in a log line. A valid
	// node id is no longer.
	maxLoggedBytes = 512
)

// registration is the parsed first message of a node.
type registration struct {
	requestID   string
	nodeID      string // set even if it is malformed, for the log
	parseErr    error  // if set, the registration is refused whatever the state is
	credentials Credentials
	command     *slimcppb.RegisterNode
	// knownLinks has the links whose claims are accepted before the node has answered the first command
	// (protocol L2): this cluster's links that the registration lists, and those in the first command.
	// The set does not change once the registration is answered.
	knownLinks map[string]struct{}
	// overflowLinks has the ids of the reported links that did not fit into the command.
	overflowLinks []string
	// skippedPartErrs has an error for each part of the request that was left out.
	skippedPartErrs []error
	// undialableErrs has an error for each external endpoint of the node that no other node can dial.
	undialableErrs []error
	// appliedIndex is the replica's applied log index when the request was read (protocol S1).
	appliedIndex uint64
	rosterEntry  rosterEntry
}

// errFirstMessage means that the stream does not begin with a registration.
var errFirstMessage = errors.New("expected register_node_request")

// parseRegistration parses a node's first message. An error means that it is refused whatever the state
// is; the registration then has only what a log line needs.
func parseRegistration(view *fsm.View, message *controllerpb.ControlMessage, peer net.Addr) (*registration, error) {
	r := &registration{requestID: message.GetMessageId(), appliedIndex: view.Index(), knownLinks: map[string]struct{}{}}
	payload, ok := message.GetPayload().(*controllerpb.ControlMessage_RegisterNodeRequest)
	if !ok {
		return r, fmt.Errorf("first message is %s, %w", payloadName(message), errFirstMessage)
	}
	request := payload.RegisterNodeRequest
	group, node := request.GetDomainName(), request.GetNodeId()
	if err := fsm.CheckNodeID(group, node); err != nil {
		r.nodeID = fsm.NodeID(truncateForLog(group), truncateForLog(node))
		return r, err
	}
	r.nodeID = fsm.NodeID(group, node)
	r.credentials = Credentials{Group: group, Node: node, Token: request.GetCredentials(), ReceivedAt: time.Now()}
	r.command = &slimcppb.RegisterNode{Group: group, Node: node}
	if peer != nil {
		r.command.PeerAddress = peer.String()
	}
	sidecarNote := note.Of(request)
	if sidecarNote.GetReport() != nil {
		r.rosterEntry.report = note.BoundedReport(sidecarNote.GetReport())
	}
	offer := sidecarNote.GetMtls()
	r.command.LinkKey, r.command.FollowsCleanStop = offer != nil, sidecarNote.GetFollowsCleanStop()
	r.readConnectionDetails(request.GetConnectionDetails(), peer, offer.GetListener())
	r.readLinks(view, request.GetConnections())
	return r, nil
}

// readConnectionDetails converts the descriptions of the node's listeners for the state. It sets Mtls
// on the one with the endpoint behindSidecar, for which a sidecar accepts links.
func (r *registration) readConnectionDetails(details []*controllerpb.ConnectionDetails, peer net.Addr, behindSidecar string) {
	size := 0
	for _, detail := range details {
		converted, err := convertConnectionDetail(detail, peer)
		if err == nil {
			if size += proto.Size(converted); size > maxDetailBytes {
				err = fmt.Errorf("connection details of more than %d bytes", maxDetailBytes)
			}
		}
		if err != nil {
			r.skippedPartErrs = append(r.skippedPartErrs, err)
			continue
		}
		converted.Mtls = behindSidecar != "" && detail.GetEndpoint() == behindSidecar
		r.command.Details = append(r.command.Details, converted)
		if external := converted.GetExternalEndpoint(); external == redact.Mask || external != "" && !push.CanDial(external) {
			converted.ExternalEndpointMalformed = true
			r.undialableErrs = append(r.undialableErrs, fmt.Errorf("external endpoint %q: accepted is HOST:PORT", truncateForLog(external)))
		}
	}
	slices.SortFunc(r.command.Details, compareDetails)
}

// convertConnectionDetail converts the description of a node's listener for the state. It omits the
// metadata, and any user name and password in an address, since everyone with the role reader sees the
// state. No dial needs them: a node takes its credentials from its own configuration.
func convertConnectionDetail(detail *controllerpb.ConnectionDetails, peer net.Addr) (*slimcppb.ConnectionDetail, error) {
	endpoint, external := redact.URL(detail.GetEndpoint()), detail.ExternalEndpoint
	if external != nil {
		external = new(redact.URL(*external))
	}
	method := slimcppb.AuthMethod(detail.GetAuthMethod())
	if _, known := slimcppb.AuthMethod_name[int32(method)]; !known {
		return nil, fmt.Errorf("connection detail %q has unknown auth method %d", truncateForLog(endpoint), method)
	}
	return &slimcppb.ConnectionDetail{
		Endpoint:         resolveWildcard(endpoint, peer),
		ExternalEndpoint: external,
		TlsRequired:      detail.GetTlsRequired(),
		AuthMethod:       method,
		TrustDomain:      detail.GetSpireTrustDomain(),
	}, nil
}

// truncateForLog shortens a value from a node for a log line, since a node may send megabytes.
func truncateForLog(value string) string { return shorten.Value(value, maxLoggedBytes) }

// compareDetails gives connection details a canonical order, independent of the node's configuration file.
func compareDetails(a, b *slimcppb.ConnectionDetail) int {
	return cmp.Or(
		strings.Compare(a.GetEndpoint(), b.GetEndpoint()),
		strings.Compare(a.GetExternalEndpoint(), b.GetExternalEndpoint()),
		compareBool(a.GetTlsRequired(), b.GetTlsRequired()),
		cmp.Compare(a.GetAuthMethod(), b.GetAuthMethod()),
		strings.Compare(a.GetTrustDomain(), b.GetTrustDomain()),
		compareBool(a.ExternalEndpoint != nil, b.ExternalEndpoint != nil),
	)
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// resolveWildcard replaces a wildcard host in an endpoint by the address that the node connected from.
func resolveWildcard(endpoint string, peer net.Addr) string {
	tcp, ok := peer.(*net.TCPAddr)
	colon := strings.LastIndexByte(endpoint, ':')
	if !ok || colon < 0 {
		return endpoint
	}
	switch strings.Trim(endpoint[:colon], "[]") {
	case "", "0.0.0.0", "::":
		// Drop the IPv6 zone, which means nothing on another host.
		address := tcp.AddrPort().Addr().Unmap().WithZone("")
		return net.JoinHostPort(address.String(), endpoint[colon+1:])
	}
	return endpoint
}

// readLinks records this cluster's links among the node's connections, which also include applications
// and the node's own connections. Only incoming links enter the command, since a node drops the links
// that it dialled before it connects (protocol A9).
func (r *registration) readLinks(view *fsm.View, entries []*controllerpb.ConnectionEntry) {
	arrived := map[string]struct{}{}
	for _, entry := range entries {
		id := entry.GetLinkId()
		if !isClusterLinkID(view, id) {
			continue
		}
		if link, known := view.Link(id); known && link.DestGroup != r.command.GetGroup() {
			continue // the link does not end at this group, whatever the node reports
		}
		if len(r.knownLinks) == maxListedLinks {
			r.skippedPartErrs = append(r.skippedPartErrs, fmt.Errorf("more than %d links reported", maxListedLinks))
			return
		}
		r.knownLinks[id] = struct{}{}
		if _, twice := arrived[id]; twice ||
			entry.GetDirection() != controllerpb.ConnectionDirection_CONNECTION_DIRECTION_INCOMING {
			continue
		}
		arrived[id] = struct{}{}
		if len(r.command.Links) < maxReportedLinks {
			r.command.Links = append(r.command.Links, &slimcppb.ReportedLink{LinkId: id, Incoming: true})
		} else {
			r.overflowLinks = append(r.overflowLinks, id)
		}
	}
}

// isClusterLinkID reports whether id is a link id of this cluster, in its canonical form.
func isClusterLinkID(view *fsm.View, id string) bool {
	return len(id) == linkIDBytes && view.OwnLinkID(id)
}

// buildCommand returns the RegisterNode command for a session name.
func (r *registration) buildCommand(name fsm.SessionName, resumed bool, provisionalEpoch uint64) *slimcppb.Command {
	command := proto.CloneOf(r.command)
	command.Session = name.Proto()
	command.Resumed, command.ProvisionalEpoch = resumed, provisionalEpoch
	return &slimcppb.Command{Payload: &slimcppb.Command_RegisterNode{RegisterNode: command}}
}

// payloadName returns the field name of a message's payload, for logs.
func payloadName(message *controllerpb.ControlMessage) string {
	reflected := message.ProtoReflect()
	field := reflected.WhichOneof(reflected.Descriptor().Oneofs().ByName("payload"))
	if field == nil {
		return "empty"
	}
	return string(field.Name())
}
