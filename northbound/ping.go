package northbound

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/diagnose"
	"github.com/slim-cp/slim-cp/internal/redact"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	defaultPings = 10
	// pingRoutesTimeout bounds the wait for the routes of a ping's names.
	pingRoutesTimeout, pingPoll = 5 * time.Second, 50 * time.Millisecond
	// pingPeersTimeout bounds the questions to the nodes on one way of a ping that has lost messages.
	pingPeersTimeout = 2 * time.Second
	// maxPingNodes bounds how many nodes of a group are tried.
	maxPingNodes = 3
)

// errNoPing says that a node cannot take part in a ping.
var errNoPing = errors.New("cannot ping")

// SidecarAsker is a NodeLister that also reaches the sidecars of nodes.
type SidecarAsker interface {
	// AskSidecar returns the sidecar's answer to a note, nil if it does not know the question.
	AskSidecar(ctx context.Context, nodeID string, question *slimcppb.SidecarNote) (*slimcppb.SidecarNote, error)
}

// pingEnd is the application at one end of a ping.
type pingEnd struct {
	node *fsm.Node
	name fsm.Name
}

// Ping sends messages between two nodes, and says how many were answered (protocol H5).
func (s *Service) Ping(ctx context.Context, request *slimcppb.PingRequest) (*slimcppb.PingResponse, error) {
	response, err := atLeader(ctx, s, slimcppb.SidecarService_Ping_FullMethodName, request, func(ctx context.Context) (*slimcppb.PingResponse, error) {
		return s.ping(ctx, request)
	})
	if !fromReplica(ctx) {
		s.logOf(ctx, "ping", []any{"from", shown(request.GetFrom()), "to", shown(request.GetTo()), "as", response.GetFromName(), "and", response.GetToName()}, err)
	}
	return response, err
}

func (s *Service) ping(ctx context.Context, request *slimcppb.PingRequest) (*slimcppb.PingResponse, error) {
	count := cmp.Or(request.GetCount(), defaultPings)
	if count > note.MaxPings {
		return nil, s.statusOf(argumentError("count %d: accepted is at most %d", count, note.MaxPings))
	}
	view, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	to, err := s.startPing(ctx, view, request.GetTo(), request.GetToName(), request.GetFrom())
	if err != nil {
		return nil, err
	}
	defer s.endPing(ctx, to)
	from, err := s.startPing(ctx, view, request.GetFrom(), request.GetFromName(), to.node.ID)
	if err != nil {
		return nil, err
	}
	defer s.endPing(ctx, from)
	for began := time.Now(); time.Since(began) < pingRoutesTimeout && sleep.For(ctx, pingPoll); {
		if s.hasPingRoutes(from, to) {
			break
		}
	}
	result, err := s.askPing(ctx, from, &slimcppb.PingStep{To: to.name.Wire(), Count: count})
	if err != nil {
		return nil, err
	}
	response := &slimcppb.PingResponse{
		FromNode: from.node.ID, ToNode: to.node.ID, FromName: from.name.String(), ToName: to.name.String(),
		Sent: count, RoundTripsUs: atMost(result.GetRoundTripsUs(), int(count)),
	}
	if len(response.RoundTripsUs) < int(count) {
		s.explainPing(ctx, response, from, to)
		s.explainPing(ctx, response, to, from)
	}
	return response, nil
}

// startPing makes an application at a node, or at some node of a group other than the one at the
// far end. Errors carry a gRPC status.
func (s *Service) startPing(ctx context.Context, view *fsm.View, where, name, farNode string) (end pingEnd, err error) {
	nodes, err := pingNodes(view, where, farNode)
	if err != nil {
		return end, s.statusOf(err)
	}
	pattern, err := parseName(cmp.Or(name, nodes[0].Group+"/slim-cp/ping"))
	if err != nil || !pattern.Any || slices.Contains([]string{pattern.Name.C0, pattern.Name.C1, pattern.Name.C2}, "") {
		return end, s.statusOf(argumentError("name %q: accepted is C0/C1/C2", shown(name)))
	}
	for record := range view.Instances(pattern.Name) {
		if !note.IsPingID(record.Name.ID) {
			return end, s.statusOf(fmt.Errorf("%w as %v: an application has that name, and the ping would take its sessions", errNoPing, pattern))
		}
	}
	for _, node := range nodes {
		end = pingEnd{node, pattern.Name}
		end.name.ID = note.NewPingID()
		if _, err = s.askPing(ctx, end, &slimcppb.PingStep{}); err == nil {
			break
		}
	}
	return end, err
}

// pingNodes returns some nodes that a group or an id stands for, and that have a sidecar.
func pingNodes(view *fsm.View, where, farNode string) (nodes []*fsm.Node, err error) {
	ids := []string{where}
	if !strings.Contains(where, "/") {
		if hint := diagnose.EvictionHint(view, where); hint != "" {
			return nil, fmt.Errorf("%w at %s%s", errNoPing, where, hint)
		} else if _, known := view.Group(where); !known || where == "" {
			return nil, unknownGroup(view, where)
		}
		ids = slices.Collect(view.ConnectedMembers(where))
	}
	problem := "no node is connected, and a ping needs both sidecars connected"
	for _, id := range ids {
		switch node, known := view.Node(id); {
		case !known:
			return nil, unknownNode(view, id)
		case id == farNode:
			problem = "the two ends must be different nodes"
		case !node.Connected():
			problem = "the node is not connected"
		case view.ActiveSchema() < fsm.WitnessSchema:
			problem = "the cluster needs finalize-upgrade first"
		case !node.HasSidecar():
			problem = fmt.Sprintf("node %s has no sidecar", id)
		case len(nodes) < maxPingNodes:
			nodes = append(nodes, node)
		}
	}
	if len(nodes) == 0 {
		return nil, fmt.Errorf("%w at %s: %s", errNoPing, where, problem)
	}
	return nodes, nil
}

// askPing has a sidecar take a step. Errors carry a gRPC status.
func (s *Service) askPing(ctx context.Context, end pingEnd, step *slimcppb.PingStep) (*slimcppb.PingResult, error) {
	sidecars, ok := s.nodes.(SidecarAsker)
	if !ok {
		return nil, s.statusOf(fmt.Errorf("%w: this control plane does not reach sidecars", errNoPing))
	}
	step.Name = end.name.Wire()
	answer, err := askNode(ctx, s, end.node.ID, func(ctx context.Context, id string) (*slimcppb.SidecarNote, error) {
		return sidecars.AskSidecar(ctx, id, &slimcppb.SidecarNote{Ping: step})
	})
	result := answer.GetPingResult()
	if err == nil && (result == nil || result.GetProblem() != "") {
		err = s.statusOf(fmt.Errorf("%w at node %s: %.1000s", errNoPing, end.node.ID, cmp.Or(redact.Text(result.GetProblem()), "it has no sidecar")))
	}
	return result, err
}

// endPing ends an application, also for a caller who has gone. If that fails, it ends by itself.
func (s *Service) endPing(ctx context.Context, end pingEnd) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_, _ = s.askPing(ctx, end, &slimcppb.PingStep{End: true})
}

// hasPingRoutes disregards stalls, since a ping is sent to show them.
func (s *Service) hasPingRoutes(from, to pingEnd) bool {
	in := s.input(s.reader.View())
	in.Traffic = nil
	return tracePing(in, from, to).Works() && tracePing(in, to, from).Works()
}

func tracePing(in diagnose.Input, from, to pingEnd) *diagnose.Trace {
	return diagnose.Route(in, diagnose.Query{Name: diagnose.Pattern{Name: to.name}, From: from.node.ID})
}

// explainPing adds to an answer how the messages of one direction go. Only the nodes know their peers.
func (s *Service) explainPing(ctx context.Context, response *slimcppb.PingResponse, from, to pingEnd) {
	ctx, cancel := context.WithTimeout(ctx, pingPeersTimeout)
	defer cancel()
	trace := tracePing(s.input(s.reader.View()), from, to)
	for _, step := range trace.Handovers {
		if connections, err := s.nodes.ListConnections(ctx, step.From); err == nil {
			trace.CheckPeers(step, connections)
		}
	}
	verdict := "has its routes"
	if !trace.Works() {
		verdict = fmt.Sprintf("does not work [%s]", strings.TrimPrefix(trace.Reason().String(), "REASON_"))
	}
	response.Lines = append(response.Lines, fmt.Sprintf("%s → %s %s", from.node.ID, to.node.ID, verdict))
	for _, line := range trace.Lines {
		response.Lines = append(response.Lines, "  "+line)
	}
	for _, f := range trace.Findings {
		if !slices.ContainsFunc(response.Findings, func(known *slimcppb.Finding) bool { return known.GetCause() == f.Cause }) {
			response.Findings = append(response.Findings, f.Proto())
		}
	}
}
