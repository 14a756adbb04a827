package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/northbound"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
)

// fleetStub also has the FleetService. Each text of its answers is text.
type fleetStub struct {
	stub
	slimcppb.UnimplementedFleetServiceServer
	text string
	// moving falls with each look at the node; stays is why its link stays.
	moving uint64
	stays  string
	// bypassed and harm are those of its drain.
	bypassed bool
	harm     string
}

func (s *fleetStub) event() *slimcppb.Event {
	return &slimcppb.Event{Kind: slimcppb.EventKind_EVENT_KIND_NAME, Id: s.text, State: "ANNOUNCED", Detail: s.text, TimeUnixNanos: 1e18}
}

func (s *fleetStub) GetNode(ctx context.Context, request *slimcppb.GetNodeRequest) (*slimcppb.NodeInfo, error) {
	s.mu.Lock()
	s.moving -= min(s.moving, 1)
	drain := &slimcppb.Drain{Moving: s.moving, WaitsFor: cmp.Or(s.text, "a dial"), Staying: uint64(min(len(s.stays), 1))}
	if s.bypassed || s.harm != "" {
		drain.Bypassed, drain.Harm = &s.bypassed, &s.harm
	}
	s.mu.Unlock()
	return &slimcppb.NodeInfo{
		NodeId: request.GetNodeId(), Group: s.text, State: "CONNECTED", SinceUnixNanos: 1e18, Replica: "cp-2", Address: "10.0.0.1:9", Problem: s.text,
		Endpoints: []*slimcppb.ConnectionDetail{{Endpoint: s.text, ExternalEndpoint: new("a:1"), TlsRequired: true}},
		Links:     []*slimcppb.NodeLink{{LinkId: "L", PeerGroup: s.text, Outgoing: true, Endpoint: "b:1", Status: "PENDING", Detail: s.text, Stays: s.stays}},
		LinkCount: 1, Names: []string{s.text}, NameCount: 7, Events: []*slimcppb.Event{s.event()}, Drain: drain,
	}, s.note(ctx, "GetNode", request)
}

func (s *fleetStub) ListNames(ctx context.Context, request *slimcppb.ListNamesRequest) (*slimcppb.ListNamesResponse, error) {
	page := &slimcppb.ListNamesResponse{Names: []*slimcppb.NameInfo{{Name: "a/b/" + s.text + "/2", Nodes: []string{s.text}, Groups: []string{s.text}}}}
	if request.GetAfter() == nil {
		page.Names[0].Name, page.Next = "a/b/first/1", &slimcppb.Name{}
	}
	return page, s.note(ctx, "ListNames", request)
}

func (s *fleetStub) ListEvents(ctx context.Context, request *slimcppb.ListEventsRequest) (*slimcppb.ListEventsResponse, error) {
	return &slimcppb.ListEventsResponse{Events: []*slimcppb.Event{s.event()}, Total: 1}, s.note(ctx, "ListEvents", request)
}

func (s *fleetStub) DrainNode(ctx context.Context, request *slimcppb.DrainNodeRequest) (*slimcppb.DrainNodeResponse, error) {
	return &slimcppb.DrainNodeResponse{}, s.note(ctx, "DrainNode", request)
}

func (s *fleetStub) UndrainNode(ctx context.Context, request *slimcppb.UndrainNodeRequest) (*slimcppb.UndrainNodeResponse, error) {
	return &slimcppb.UndrainNodeResponse{Changed: true}, s.note(ctx, "UndrainNode", request)
}

func (s *fleetStub) ForgetNode(ctx context.Context, request *slimcppb.ForgetNodeRequest) (*slimcppb.ForgetNodeResponse, error) {
	return &slimcppb.ForgetNodeResponse{}, s.note(ctx, "ForgetNode", request)
}

func (s *fleetStub) ForgetGroup(ctx context.Context, request *slimcppb.ForgetGroupRequest) (*slimcppb.ForgetGroupResponse, error) {
	return &slimcppb.ForgetGroupResponse{Notes: []string{s.text}}, s.note(ctx, "ForgetGroup", request)
}

func TestNodeShow(t *testing.T) {
	isolate(t)
	address := serve(t, &fleetStub{text: "x"})
	clitest.WantParts(t, runLine(t, address, "node show a/1", exit.Done).Stdout, "CONNECTED for ", "Links: 1\n  PENDING to group x", "y ago name x ANNOUNCED x\n")
	clitest.WantParts(t, runLine(t, address, "node show a/1 -o wide", exit.Done).Stdout,
		"Node a/1\n", "CONNECTED since 2001-09-09T01:46:40Z (", "cp-2, from 10.0.0.1:9\n", "x, for other groups a:1, TLS\n",
		"Links: 1\n  L PENDING to group x at b:1: x\n", "Names: 7\n  x\n  and 6 more\n", "2001-09-09T01:46:40Z name x ANNOUNCED x\n")
}

func TestDrainWaitsOrSaysWhyNot(t *testing.T) {
	isolate(t)
	for _, c := range []struct {
		server *fleetStub
		flags  string
		code   int
		want   string
	}{
		{&fleetStub{moving: 3}, "", exit.Done, "is drained: no link is left"},
		{&fleetStub{moving: 1000}, "--detach", exit.Done, "is being drained"},
		{&fleetStub{moving: 1000}, "--timeout 2s", exit.NotConverged, "still a gateway\n  a dial"},
		{&fleetStub{moving: 2, text: "b", stays: "no peer"}, "", exit.NotConverged, "the link with group b stays: no peer"},
		{&fleetStub{moving: 3, bypassed: true}, "", exit.Done, "is drained: routes lead around it\n  its applications still announce 7 name"},
		{&fleetStub{moving: 1000, bypassed: true, text: "x is cut off"}, "--timeout 1s", exit.NotConverged, "cannot stop yet\n  x is cut off"},
		{&fleetStub{bypassed: true, harm: "it would lose x"}, "", exit.NotConverged, "  it would lose x"},
		{&fleetStub{stays: "no peer", harm: "it would separate x"}, "", exit.NotConverged, "still a gateway\n  it would separate x"},
	} {
		clitest.WantParts(t, runLine(t, serve(t, c.server), "node drain a/1 "+c.flags, c.code).Stdout, c.want)
	}
}

func TestFleetFilters(t *testing.T) {
	isolate(t)
	server := &fleetStub{text: "x"}
	address := serve(t, server)
	for line, want := range map[string]proto.Message{
		"name list -p a/ -g b -n b/1": &slimcppb.ListNamesRequest{Prefix: "a/", Group: "b", NodeId: "b/1", After: &slimcppb.Name{}},
		"events":                      &slimcppb.ListEventsRequest{Limit: defaultEvents},
		"events --since 2001-09-09T01:46:40Z --kind link,node,LINK -g a -g b -n a/1 --name a/ --state failed": &slimcppb.ListEventsRequest{
			SinceUnixNanos: 1e18, Kinds: []slimcppb.EventKind{2, 1}, Groups: []string{"a", "b"}, NodeId: "a/1", Name: "a/", State: "failed",
		},
		"events --since 200y --limit 3": &slimcppb.ListEventsRequest{Limit: 3},
	} {
		if runLine(t, address, line, exit.Done); !proto.Equal(server.lastRequest(), want) {
			t.Errorf("%s asks %v", line, server.lastRequest())
		}
	}
	runLine(t, address, "events --since 1h", exit.Done)
	if since := server.lastRequest().(*slimcppb.ListEventsRequest).GetSinceUnixNanos(); time.Since(time.Unix(0, since)).Truncate(time.Hour) != time.Hour {
		t.Errorf("since %d", since)
	}
	for _, flag := range []string{"--since yesterday", "--kind route", "--state broken"} {
		checkErrorLine(t, runLine(t, address, "events "+flag, exit.Usage).Stderr, "accepted are")
	}
	clitest.WantParts(t, runLine(t, address, "name list -o name", exit.Done).Stdout, "a/b/first/1\na/b/x/2\n")
}

func TestFleetOutputStaysText(t *testing.T) {
	isolate(t)
	const text = "<b>\x1b[2J\nforged\u202e"
	options := Options{Server: serve(t, &fleetStub{text: text, stays: text})}
	for _, line := range []string{
		"node show ID", "node drain ID", "node drain ID --detach", "node undrain ID", "node forget ID", "group forget ID", "name list", "events",
	} {
		for _, format := range []string{"table", "wide", "name", "json"} {
			words := strings.Split(strings.Replace(line, "ID", text, 1)+" -o "+format, " ")
			got := run(t, options, words...)
			shown := got.Stdout + got.Stderr
			if strings.Contains(shown, "\x1b") || strings.Contains(shown, "\nforged") || !strings.Contains(shown, "forged") && format != "json" {
				t.Errorf("%s -o %s: %q", line, format, shown)
			}
			if format == "json" && !json.Valid([]byte(got.Stdout)) || format != "json" && strings.Contains(shown, "\u202e") {
				t.Errorf("%s -o %s: %q", line, format, shown)
			}
		}
	}
}

func TestFleetCompletion(t *testing.T) {
	isolate(t)
	options := Options{Server: serve(t, &fleetStub{})}
	for line, want := range map[string]string{
		"node show a": "alpha/gateway-1", "node drain b": "beta/b", "node undrain b": "beta/b", "node forget b": "beta/b", "group forget d": "delta",
		"name list -p a/": "a/b/first", "explain route a/": "a/b/first", "events -g d": "delta", "status --expect-groups d": "delta",
	} {
		if got := run(t, options, strings.Fields("__complete "+line)...).Stdout; got != want+"\n:4\n" {
			t.Errorf("%q is completed by %q", line, got)
		}
	}
}

func TestStatusExpectsNodesAndGroups(t *testing.T) {
	isolate(t)
	address := serve(t, &stub{})
	runLine(t, address, "status --wait --expect-nodes 3 --expect-groups alpha", exit.Done)
	checkErrorLine(t, runLine(t, address, "status --expect-nodes 4 --expect-groups alpha,beta,alpah", exit.NotConverged).Stderr,
		"group beta has no connected node, group alpah not found (did you mean alpha?), 3 of 4 expected nodes connected")
	checkErrorLine(t, runLine(t, address, "status --expect-groups alpha,alpha-2,beta", exit.NotConverged).Stderr, "group alpha-2 not found, group beta")
	checkErrorLine(t, runLine(t, address, "status --wait --timeout 1s --expect-nodes 4", exit.NotConverged).Stderr, "within 1s")
}

// withoutLinks has no group with a link.
type withoutLinks struct{ stub }

func (*withoutLinks) ListGroups(context.Context, *controlplanepb.ListDomainsRequest) (*controlplanepb.ListDomainsResponse, error) {
	return &controlplanepb.ListDomainsResponse{}, nil
}

func TestConnectedGroupWithoutALinkFailsItsExpectation(t *testing.T) {
	isolate(t)
	checkErrorLine(t, runLine(t, serve(t, &withoutLinks{}), "status --expect-groups alpha", exit.NotConverged).Stderr, "group alpha has no link")
}

// staleOnly says yes only to stale questions.
type staleOnly struct{ stub }

func (s *staleOnly) Convergence(ctx context.Context, _ *slimcppb.ConvergenceRequest) (*slimcppb.ConvergenceResponse, error) {
	return &slimcppb.ConvergenceResponse{Converged: len(metadata.ValueFromIncomingContext(ctx, northbound.ConsistencyKey)) > 0}, nil
}

func (s *staleOnly) ExplainLink(ctx context.Context, _ *slimcppb.ExplainLinkRequest) (*slimcppb.Explanation, error) {
	return &slimcppb.Explanation{Works: len(metadata.ValueFromIncomingContext(ctx, northbound.ConsistencyKey)) > 0}, nil
}

func TestStatusAndExplainCanBeStale(t *testing.T) {
	isolate(t)
	address := serve(t, &staleOnly{})
	for _, line := range []string{"status", "explain link a b"} {
		runLine(t, address, line, exit.NotConverged)
		runLine(t, address, line+" --stale", exit.Done)
	}
}

func TestOlderReplicaIsNamed(t *testing.T) {
	isolate(t)
	checkErrorLine(t, runLine(t, serve(t, &stub{}), "node drain a/1", exit.Failed).Stderr, "older than this command")
}
