package northbound

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth/caller"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

const (
	removeLinkMethod    = controlplanepb.ControlPlaneService_RemoveTopologyLink_FullMethodName
	removeSegmentMethod = controlplanepb.ControlPlaneService_RemoveSegment_FullMethodName
)

// regions has the sites a and b at the hubs h and i. The hubs' link is in the segment "all", like every other.
func regions(t *testing.T) *fleet {
	f := newFleet(t)
	f.useSharedSecrets("a", "b", "h", "i")
	f.do(&slimcppb.AddSegment{Name: "all"})
	for _, pair := range []string{"ah", "hi", "ib"} {
		f.do(&slimcppb.AddEdge{Segment: "all", GroupA: pair[:1], GroupB: pair[1:]})
	}
	for _, group := range []string{"a", "b", "h", "i"} {
		f.counter++
		f.sessions[group+"/1"] = &session{name: &slimcppb.SessionName{ReplicaId: "r1", BootId: "b1", Counter: f.counter}}
		f.do(&slimcppb.RegisterNode{
			Session: f.sessions[group+"/1"].name, Group: group, Node: "1",
			Details: []*slimcppb.ConnectionDetail{gateway(group + ":1")}, TokenHash: []byte(group), Credential: fsm.SharedSecret,
		})
	}
	return f.withService("", "") // That brings the links up.
}

func changeRequest(t *testing.T, method string, request proto.Message) *slimcppb.ChangeRequest {
	return &slimcppb.ChangeRequest{Method: method, Request: must.Value(anypb.New(request))}
}

func (c *client) change(ctx context.Context, request *slimcppb.ChangeRequest) (*slimcppb.ChangeResponse, error) {
	return slimcppb.NewChangeServiceClient(c.connection).Change(ctx, request)
}

func linkRemoval(t *testing.T, a, b string) *slimcppb.ChangeRequest {
	return changeRequest(t, removeLinkMethod, &controlplanepb.RemoveTopologyLinkRequest{Segment: "all", DomainA: a, DomainB: b})
}

func TestEachCheckedMethodHasADryRunAndIsRefusedOnlyForHarm(t *testing.T) {
	tested := map[string]bool{slimcppb.ClusterService_PreviewFleetConfig_FullMethodName: true} // It is a dry run itself.
	for _, c := range []struct {
		method  string
		request proto.Message
		// effect is the kind of one effect, and refusal a part of the refusal. Both may be empty.
		effect  fsm.EffectKind
		refusal string
	}{
		{controlplanepb.ControlPlaneService_AddSegment_FullMethodName, &controlplanepb.AddSegmentRequest{Name: "new"}, "", ""},
		{controlplanepb.ControlPlaneService_AddTopologyLink_FullMethodName, &controlplanepb.AddTopologyLinkRequest{Segment: "all", DomainA: "a", DomainB: "b"}, "", ""},
		{removeLinkMethod, &controlplanepb.RemoveTopologyLinkRequest{Segment: "all", DomainA: "a", DomainB: "h"}, fsm.PathLost, ""},
		{removeLinkMethod, &controlplanepb.RemoveTopologyLinkRequest{Segment: "all", DomainA: "h", DomainB: "i"}, fsm.PathLost, "a↔b (check the"},
		{removeSegmentMethod, &controlplanepb.RemoveSegmentRequest{Name: "all"}, fsm.PathLost, "a↔b, a↔h"},
		{slimcppb.SiteService_RemoveSecret_FullMethodName, &slimcppb.RemoveSecretRequest{Group: "a"}, fsm.SessionEnded, ""},
		{slimcppb.SiteService_RemoveSecret_FullMethodName, &slimcppb.RemoveSecretRequest{Group: "h"}, fsm.SessionEnded, "a↔b, a↔i"},
		{slimcppb.SiteService_SetSecret_FullMethodName, &slimcppb.SetSecretRequest{Group: "a", Secret: goodSecret + "2"}, fsm.SecretEnded, "--keep-old"},
		{slimcppb.SiteService_Evict_FullMethodName, &slimcppb.EvictRequest{Group: "h"}, fsm.PathLost, ""},
		{slimcppb.SiteService_Evict_FullMethodName, &slimcppb.EvictRequest{NodeId: "h/1"}, fsm.PathLost, ""},
		{slimcppb.SiteService_Invite_FullMethodName, &slimcppb.InviteRequest{Group: "h", CodeHash: make([]byte, 32), LifeNanos: int64(time.Hour), Replace: true}, fsm.SecretEnded, ""},
		{slimcppb.FleetService_ForgetNode_FullMethodName, &slimcppb.ForgetNodeRequest{NodeId: "i/1"}, fsm.PathLost, "a↔b, b↔h"},
		{slimcppb.FleetService_ForgetGroup_FullMethodName, &slimcppb.ForgetGroupRequest{Group: "i"}, fsm.PathLost, "a↔b, b↔h"},
		{slimcppb.ClusterService_ApplyFleetConfig_FullMethodName, &slimcppb.ApplyFleetConfigRequest{Config: topologyOf(fsm.NoAuth)}, fsm.AuthRemoved, "topology show"},
	} {
		f := regions(t)
		f.lose("i/1") // Only a node without a stream can be forgotten.
		operator, request, index := f.operator(t), changeRequest(t, c.method, c.request), f.view().Index()
		tested[c.method], request.DryRun = true, true
		dry, err := operator.change(t.Context(), request)
		hasEffect := slices.ContainsFunc(dry.GetEffects(), func(e *slimcppb.Effect) bool { return e.GetKind() == string(c.effect) })
		needsForce := slices.ContainsFunc(dry.GetEffects(), (*slimcppb.Effect).GetNeedsForce)
		if err != nil || !dry.GetChanged() || hasEffect != (c.effect != "") || needsForce != (c.refusal != "") {
			t.Errorf("the dry run of %v is %v, %v", c.request, dry, err)
		}
		if f.view().Index() != index {
			t.Errorf("the dry run of %v has written to the log", c.request)
		}

		request.DryRun = false
		change := func() error { return errorOf(operator.change(t.Context(), request)) }
		if c.refusal != "" {
			f.wantRefusal(t, change, "--force", c.refusal)
			request.Force = true
		}
		if f.wantRefusal(t, change); f.view().Index() == index {
			t.Errorf("%v has changed nothing", c.request)
		}
	}
	for method := range checkedMethods {
		if !tested[method] {
			t.Errorf("%s is not tested", method)
		}
	}
}

func TestADryRunOfWhatIsSoAlreadyChangesNothing(t *testing.T) {
	f := regions(t)
	connection := connect(t, NewServer(NewService(f.options()), NewHealth(), NewLiveAccess(Access{AnonymousAdmin: true})), grpc.WithUserAgent("slim-cp"))
	request := changeRequest(t, controlplanepb.ControlPlaneService_AddSegment_FullMethodName, &controlplanepb.AddSegmentRequest{Name: "all"})
	request.DryRun = true
	if answer, err := (&client{connection: connection}).change(t.Context(), request); err != nil || answer.GetChanged() {
		t.Errorf("the answer is %v, %v", answer, err)
	}
}

func TestOnlyUpstreamsCallsOfOtherProgramsAreNotChecked(t *testing.T) {
	f := regions(t)
	as := func(program string) *client {
		connection := connect(t, NewServer(NewService(f.options()), NewHealth(), NewLiveAccess(Access{AnonymousAdmin: true})), grpc.WithUserAgent(program))
		return &client{ControlPlaneServiceClient: controlplanepb.NewControlPlaneServiceClient(connection), connection: connection}
	}
	f.wantRefusal(t, func() error { return removeLink("h", "i", "all")(t.Context(), as("slim-cp")) }, "a↔b")
	f.wantRefusal(t, func() error {
		return errorOf(slimcppb.NewSiteServiceClient(as("other").connection).RemoveSecret(t.Context(), &slimcppb.RemoveSecretRequest{Group: "h"}))
	}, "a↔b")
	f.wantRefusal(t, func() error { return removeLink("h", "i", "all")(t.Context(), as("slimctl")) })
	f = regions(t)
	f.wantRefusal(t, func() error {
		return errorOf(as("slimctl").RemoveDomain(t.Context(), &controlplanepb.RemoveDomainRequest{DomainName: "h"}))
	})
}

func TestAForcedChangeIsAuditedAndCanBeRetried(t *testing.T) {
	f, request := regions(t), linkRemoval(t, "h", "i")
	request.Force = true
	ctx := metadata.AppendToOutgoingContext(t.Context(), RequestIDKey, "once")
	for range 2 {
		must.Value(f.operator(t).change(ctx, request))
	}
	history := f.view().History()
	if last := history[len(history)-1]; last.Subject != "group_a=h group_b=i segment=all force=true" {
		t.Errorf("the last change is %+v", last)
	}
	if !wasMadeBefore(f.view(), "remove topology link", "group_a", "h", "group_b", "i", "segment", "all") {
		t.Error("the forced change does not count as made")
	}
}

func TestADryRunWithAUsedRequestIDProposesNothing(t *testing.T) {
	f, request := regions(t), linkRemoval(t, "a", "h")
	ctx := metadata.AppendToOutgoingContext(t.Context(), RequestIDKey, "once")
	must.Value(f.operator(t).change(ctx, request))
	index, dry := f.view().Index(), linkRemoval(t, "i", "b")
	dry.DryRun = true
	if answer, err := f.operator(t).change(ctx, dry); err != nil || len(answer.GetEffects()) == 0 || f.view().Index() != index {
		t.Errorf("the answer is %v, %v, and the index has gone from %d to %d", answer, err, index, f.view().Index())
	}
}

// laggingReader is a replica whose own view is old. Only a linearizable read has the latest state.
type laggingReader struct {
	Reader
	applied *fsm.View
}

func (r laggingReader) View() *fsm.View { return r.applied }

func TestAReplicaThatLagsChecksTheLatestState(t *testing.T) {
	f := regions(t)
	f.do(&slimcppb.AddEdge{Segment: "all", GroupA: "a", GroupB: "b"})
	options := f.options()
	options.Reader = laggingReader{options.Reader, f.view()}
	must.Value(f.operator(t).change(t.Context(), linkRemoval(t, "a", "b")))
	f.wantRefusal(t, func() error { return errorOf(dial(t, options).change(t.Context(), linkRemoval(t, "h", "i"))) }, "a↔b")
}

// slowProposer takes a moment for each command, as a log does.
type slowProposer struct {
	Proposer
	waiting chan struct{}
}

func (p slowProposer) ProposeNow(ctx context.Context, command *slimcppb.Command) (fsm.Result, error) {
	select { // Two proposals that wait at once go on together.
	case p.waiting <- struct{}{}:
	case <-p.waiting:
	case <-time.After(100 * time.Millisecond):
	}
	return p.Proposer.ProposeNow(ctx, command)
}

func TestTwoRemovalsAtOnceDoNotPartTheFleet(t *testing.T) {
	f := regions(t)
	f.do(&slimcppb.AddEdge{Segment: "all", GroupA: "a", GroupB: "b"})
	options := f.options()
	options.Proposer = slowProposer{options.Proposer, make(chan struct{})}
	operator, answers := dial(t, options), make([]codes.Code, 2)
	var calls sync.WaitGroup
	for i, request := range []*slimcppb.ChangeRequest{linkRemoval(t, "h", "i"), linkRemoval(t, "a", "b")} {
		calls.Go(func() { answers[i] = status.Code(errorOf(operator.change(t.Context(), request))) })
	}
	calls.Wait()
	if slices.Sort(answers); !slices.Equal(answers, []codes.Code{codes.OK, codes.FailedPrecondition}) {
		t.Errorf("the answers are %v", answers)
	}
}

func TestTheCheckRendersATemplateForTheGroupsThatStay(t *testing.T) {
	const firstIsHub = `{% for g in groups %}{% if loop.first %}[{name: s, links: [{group: {{ g }}, neighbors: ["*"]}]}]{% endif %}{% endfor %}`
	f := regions(t)
	config := proto.CloneOf(f.view().Fleet())
	config.Topology, config.Guard = &slimcppb.Topology{SegmentsTemplate: firstIsHub}, &slimcppb.Guard{Trusted: []string{"h"}, Report: true}
	config.Names = &slimcppb.NameRules{Rules: []*slimcppb.NameRule{{Match: "*/*/*"}}}
	operator := f.operator(t)
	f.wantRefusal(t, operator.apply(t, config, false))
	f.wantRefusal(t, func() error { // Group b becomes the hub.
		return errorOf(slimcppb.NewSiteServiceClient(operator.connection).RemoveSecret(t.Context(), &slimcppb.RemoveSecretRequest{Group: "a"}))
	})
}

func TestChangeRefusesOtherMethodsRequestsAndRoles(t *testing.T) {
	service := NewService(regions(t).options())
	apply := changeRequest(t, slimcppb.ClusterService_ApplyFleetConfig_FullMethodName, &slimcppb.ApplyFleetConfigRequest{})
	for request, want := range map[*slimcppb.ChangeRequest]codes.Code{
		changeRequest(t, slimcppb.ClusterService_Leave_FullMethodName, &slimcppb.LeaveRequest{}): codes.InvalidArgument,
		changeRequest(t, removeLinkMethod, &controlplanepb.RemoveSegmentRequest{Name: "all"}):    codes.InvalidArgument,
		{Method: removeSegmentMethod}: codes.InvalidArgument,
		apply:                         codes.PermissionDenied,
	} {
		if _, err := service.Change(caller.NewContext(t.Context(), caller.Caller{Role: caller.Operator}), request); status.Code(err) != want {
			t.Errorf("%v: %v", request, err)
		}
	}
}

func TestARestoreThroughALeaderWithoutTheCheckIsRefused(t *testing.T) {
	old := func(s *Service, server grpc.ServiceRegistrar) {
		slimcppb.RegisterClusterServiceServer(authorizingRegistrar{server, s, s.forwardedCaller}, s)
	}
	for want, p := range map[codes.Code]*pair{codes.OK: newPair(t), codes.FailedPrecondition: newPairWith(t, old)} {
		stream := must.Value(slimcppb.NewChangeServiceClient(p.connection).Restore(t.Context()))
		_ = stream.Send(&slimcppb.RestoreSnapshotRequest{Part: &slimcppb.RestoreSnapshotRequest_Options{Options: &slimcppb.RestoreOptions{}}})
		_ = stream.Send(&slimcppb.RestoreSnapshotRequest{Part: &slimcppb.RestoreSnapshotRequest_Data{Data: []byte("state")}})
		if _, err := stream.CloseAndRecv(); status.Code(err) != want {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
