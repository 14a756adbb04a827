//go:build interop

package interop_test

import (
	"fmt"
	"math"
	"regexp"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// facts are what a control plane sees after a step, as sentences such as "a2 routes x1 over a1". A
// sentence that occurs a second time ends with "again". Their order is not compared.
type facts map[string]bool

func (f facts) add(sentences ...string) {
	for _, sentence := range sentences {
		for f[sentence] {
			sentence += " again"
		}
		f[sentence] = true
	}
}

// look returns the last step's acknowledgement, each node's lists, and its notices since that step began.
func (s *side) look() facts {
	s.t.Helper()
	found := facts{}
	found.add(s.acks...)
	for id := range s.running {
		plane := s.planes[id]
		connections := &controllerpb.ControlMessage_ConnectionListRequest{ConnectionListRequest: &controllerpb.ConnectionListRequest{}}
		for _, chunk := range plane.ask(&controlMessage{Payload: connections}) {
			for _, entry := range chunk.GetConnectionListResponse().GetEntries() {
				found.add(id + " has " + describeConnection(entry))
			}
		}
		routes := &controllerpb.ControlMessage_RouteListRequest{RouteListRequest: &controllerpb.RouteListRequest{}}
		for _, chunk := range plane.ask(&controlMessage{Payload: routes}) {
			for _, entry := range chunk.GetRouteListResponse().GetEntries() {
				for _, over := range entry.GetConnections() {
					route := fmt.Sprintf("%s routes %s over ", id, describeName(entry.GetName()))
					found.add(route+labelOf(over), route+describeConnection(over))
				}
			}
		}
		notices := plane.heard()
		s.seen[id] = len(notices)
		for _, notice := range notices {
			found.add(noticeFacts(id, notice)...)
		}
	}
	return found
}

func noticeFacts(id string, m *controlMessage) (sentences []string) {
	if request := m.GetRegisterNodeRequest(); request != nil {
		sentences = append(sentences,
			fmt.Sprintf("%s registers as %s/%s with %d routes", id, request.GetDomainName(), request.GetNodeId(), len(request.GetRoutes())))
		for _, entry := range request.GetConnections() {
			// Whether the links that it dialled have ended by then is a race, and so is the connection of a sibling.
			if entry.GetDirection() == controllerpb.ConnectionDirection_CONNECTION_DIRECTION_INCOMING && len(entry.GetLinkId()) == 1 {
				sentences = append(sentences, id+" registers with "+describeConnection(entry))
			}
		}
	}
	for _, route := range m.GetConfigCommand().GetRoutesToSet() {
		sentences = append(sentences, id+" announces "+describeRoute(route))
	}
	for _, route := range m.GetConfigCommand().GetRoutesToDelete() {
		sentences = append(sentences, id+" withdraws "+describeRoute(route))
	}
	for _, entry := range m.GetConfigCommand().GetConnectionsReceived() {
		sentences = append(sentences, fmt.Sprintf("%s claims %s as %v", id, labelOf(entry), entry.GetDirection()))
	}
	return sentences
}

var (
	// errorDetail is the end of an error that gives a subscription id or a name, in the node's own format.
	errorDetail   = regexp.MustCompile(`(not found)\b.+$`)
	whatIsMissing = regexp.MustCompile(`(subscription id|subscription|id) not found`)
)

func ackFacts(id string, ack *controllerpb.ConfigurationCommandAck) (sentences []string) {
	add := func(item string, success bool, problem string) {
		if success {
			sentences = append(sentences, fmt.Sprintf("%s confirms %s", id, item))
		} else {
			refusal := fmt.Sprintf("%s refuses %s", id, item)
			sentences = append(sentences, refusal, refusal+": "+errorDetail.ReplaceAllString(problem, "$1"))
		}
	}
	for _, link := range ack.GetConnectionsStatus() {
		add(link.GetLinkId(), link.GetSuccess(), link.GetErrorMsg())
	}
	for _, route := range ack.GetRoutesStatus() {
		problem := route.GetErrorMsg()
		if route.GetRoute().GetLinkId() == "" {
			// A full state deletes in any order, and so it is chance whether the node still had the service.
			problem = whatIsMissing.ReplaceAllString(problem, "not found")
		}
		add(describeRoute(route.GetRoute()), route.GetSuccess(), problem)
	}
	return sentences
}

func describeRoute(route *controllerpb.Route) string {
	return strings.TrimSuffix(describeName(route.GetName())+">"+route.GetLinkId(), ">")
}

// describeName writes a name as steps do. A pinned text that has its own hashes, and not the service's, ends with "#".
func describeName(name *dataplanepb.Name) string {
	text, id := name.GetStrName().GetStrComponent_2(), name.GetName().GetNameId()
	service, pinned := strings.CutSuffix(text, pinSuffix)
	word := fmt.Sprint(service, id.GetId_1())
	if id.GetId_1() == math.MaxUint64 {
		word = service + "0"
	}
	if pinned {
		word += "p"
	}
	hasHashesOf := func(text string) bool {
		return proto.Equal(name.GetName(), simulator.NewName("org", "ns", text, id.GetId_0(), id.GetId_1()).GetName())
	}
	switch {
	case hasHashesOf(service):
		return word
	case hasHashesOf(text):
		return word + "#"
	}
	return name.String()
}

// labelOf returns what steps call a connection. The ids of other connections than links are random.
func labelOf(entry *controllerpb.ConnectionEntry) string {
	switch entry.GetConnectionType() {
	case controllerpb.ConnectionType_CONNECTION_TYPE_EDGE:
		return "app"
	case controllerpb.ConnectionType_CONNECTION_TYPE_PEER:
		return entry.GetPeerNodeId()
	case controllerpb.ConnectionType_CONNECTION_TYPE_LOCAL:
		return "itself"
	default:
		return entry.GetLinkId()
	}
}

func describeConnection(entry *controllerpb.ConnectionEntry) string {
	direction := strings.ToLower(strings.TrimPrefix(entry.GetDirection().String(), "CONNECTION_DIRECTION_"))
	text := fmt.Sprintf("%s, %s, number %d", labelOf(entry), direction, entry.GetId())
	if entry.GetConnectionType() == controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE {
		text += ", with " + entry.GetPeerNodeId()
	}
	if strings.Contains(entry.GetConfigData(), `"endpoint"`) {
		text += ", with settings"
	}
	return text
}
