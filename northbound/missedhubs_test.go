package northbound

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth/caller"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const replacingSecret = goodSecret + " that replaces it"

type missedBy interface{ GetMissedBy() []string }

// applyWithSecretOfA applies the active configuration with another secret for group "a", or with none.
func (f *fleet) applyWithSecretOfA(ctx context.Context, s *Service, secret string, force bool) (*slimcppb.ApplyFleetConfigResponse, error) {
	config := proto.CloneOf(f.view().Fleet())
	if config.Secrets = nil; secret != "" {
		config.Secrets = []*slimcppb.GroupSecret{secretOf("a", secret)}
	}
	return s.ApplyFleetConfig(ctx, &slimcppb.ApplyFleetConfigRequest{Config: config, Force: force})
}

// revokers lock the machines of group "a" out in each way.
var revokers = map[string]func(context.Context, *fleet, *Service) (missedBy, error){
	"group add": func(ctx context.Context, _ *fleet, s *Service) (missedBy, error) {
		return s.SetSecret(ctx, &slimcppb.SetSecretRequest{Group: "a", Secret: replacingSecret, Force: true})
	},
	"group remove": func(ctx context.Context, _ *fleet, s *Service) (missedBy, error) {
		return s.RemoveSecret(ctx, &slimcppb.RemoveSecretRequest{Group: "a"})
	},
	"group evict": func(ctx context.Context, _ *fleet, s *Service) (missedBy, error) {
		return s.Evict(ctx, &slimcppb.EvictRequest{Group: "a"})
	},
	"a file with another secret": func(ctx context.Context, f *fleet, s *Service) (missedBy, error) {
		return f.applyWithSecretOfA(ctx, s, replacingSecret, true)
	},
	"a file without the secret": func(ctx context.Context, f *fleet, s *Service) (missedBy, error) {
		return f.applyWithSecretOfA(ctx, s, "", true)
	},
	"an invitation": func(ctx context.Context, f *fleet, s *Service) (missedBy, error) {
		hash := sha256.Sum256([]byte("code"))
		f.do(&slimcppb.Invite{Group: "a", CodeHash: hash[:], LifeNanos: int64(time.Hour), Replace: true})
		return s.Redeem(ctx, &slimcppb.RedeemRequest{Code: []byte("code"), Secret: replacingSecret})
	},
}

// hubWithSite returns a fleet in which the hub admits the key of group "a", and the context of an admin.
func hubWithSite(t *testing.T) (*fleet, context.Context) {
	f := fleetWithSecret(t, star("hub"))
	f.do(&slimcppb.AddGroup{Secret: secretOf("hub", goodSecret), AnyTopology: true})
	for _, site := range [][2]string{{"hub", "hub.example.org:1"}, {"a", ""}} {
		f.counter++
		command := &slimcppb.RegisterNode{
			Session: &slimcppb.SessionName{ReplicaId: "r1", BootId: "b1", Counter: f.counter}, Group: site[0], Node: "1",
			Held: true, LinkKey: true, Credential: fsm.SharedSecret, TokenHash: []byte(site[0]),
		}
		if site[1] != "" {
			command.Details = []*slimcppb.ConnectionDetail{{ExternalEndpoint: &site[1], TlsRequired: true, Mtls: true}}
		}
		f.sessions[site[0]+"/1"] = &session{name: command.GetSession()}
		f.do(command)
	}
	return f, caller.NewContext(t.Context(), caller.Caller{Role: caller.Admin})
}

func TestEveryRevocationNamesTheHubThatHasMissedIt(t *testing.T) {
	for how, revoke := range revokers {
		for state, want := range map[string][]string{"connected": nil, "stopped": nil, "cut off": {"hub/1"}, "silent": {"hub/1"}} {
			synctest.Test(t, func(t *testing.T) {
				f, ctx := hubWithSite(t)
				if state == "stopped" {
					f.do(&slimcppb.StepAside{Session: f.sessions["hub/1"].name})
				}
				if state == "stopped" || state == "cut off" {
					f.lose("hub/1")
				}
				options := f.options()
				options.Nodes = &table{hangs: state == "silent"}
				if answer, err := revoke(ctx, f, NewService(options)); err != nil || !slices.Equal(answer.GetMissedBy(), want) {
					t.Errorf("%s while the hub is %s: %v, missed by %q", how, state, err, answer.GetMissedBy())
				}
			})
		}
	}
}

func TestAHubIsNamedAlsoOnceTheSiteHasDeparted(t *testing.T) {
	f, ctx := hubWithSite(t)
	f.lose("hub/1")
	site := f.sessions["a/1"].name
	f.lose("a/1")
	f.do(&slimcppb.DepartNode{NodeId: "a/1", LastSession: site})
	s := NewService(f.options())
	for _, how := range []string{"group add", "group add", "group evict", "group remove", "group remove"} {
		if answer, err := revokers[how](ctx, f, s); err != nil || !slices.Equal(answer.GetMissedBy(), []string{"hub/1"}) {
			t.Errorf("%s: %v, missed by %q", how, err, answer.GetMissedBy())
		}
	}
}

func TestAHubIsNamedIfItHasAlsoMissedTheEndOfItsLinkToTheSite(t *testing.T) {
	for state, want := range map[string][]string{"cut off before": {"hub/1"}, "silent before": {"hub/1"}, "cut off afterwards": nil} {
		for _, isByCommand := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				f, ctx := hubWithSite(t)
				config := proto.CloneOf(f.view().Fleet())
				config.Topology.Segments = []*slimcppb.Segment{star("other-hub")}
				var unlink proto.Message = &slimcppb.SetFleetConfig{Config: config}
				if isByCommand {
					config.Topology = nil
					f.do(unlink)
					f.do(&slimcppb.AddEdge{Segment: fsm.DefaultSegment, GroupA: "a", GroupB: "hub"})
					unlink = &slimcppb.RemoveEdge{Segment: fsm.DefaultSegment, GroupA: "a", GroupB: "hub"}
				}
				if f.confirmAll(); state == "cut off before" {
					f.lose("hub/1")
				}
				if f.do(unlink); state == "cut off afterwards" {
					f.confirmAll()
					f.lose("hub/1")
				}
				options := f.options()
				options.Nodes = &table{hangs: true}
				if answer, err := revokers["group evict"](ctx, f, NewService(options)); err != nil || !slices.Equal(answer.GetMissedBy(), want) {
					t.Errorf("%s, by a command: %v: %v, missed by %q", state, isByCommand, err, answer.GetMissedBy())
				}
			})
		}
	}
}

func TestAChangeThatEndsNoSecretNamesNoHub(t *testing.T) {
	f, ctx := hubWithSite(t)
	f.lose("hub/1")
	s := NewService(f.options())
	for _, request := range []*slimcppb.SetSecretRequest{
		{Group: "a", Secret: goodSecret},
		{Group: "a", Secret: replacingSecret, KeepOldNanos: int64(time.Hour)},
		{Group: "new", Secret: replacingSecret, Force: true},
	} {
		if answer, err := s.SetSecret(ctx, request); err != nil || len(answer.GetMissedBy()) > 0 {
			t.Errorf("%v: %v, missed by %q", request, err, answer.GetMissedBy())
		}
	}
}

func TestOnlyAForcedCommandRevivesASecret(t *testing.T) {
	f, ctx := hubWithSite(t)
	s := NewService(f.options())
	if _, err := revokers["group remove"](ctx, f, s); err != nil {
		t.Fatal(err)
	}
	index, again := f.view().Index(), &slimcppb.SetSecretRequest{Group: "a", Secret: goodSecret}
	for _, err := range []error{errorOf(f.applyWithSecretOfA(ctx, s, goodSecret, true)), errorOf(s.SetSecret(ctx, again))} {
		if status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), "--force") || f.view().Index() != index {
			t.Errorf("got %v", err)
		}
	}
	again.Force = true
	if answer, err := s.SetSecret(ctx, again); err != nil || !strings.Contains(strings.Join(answer.GetNotes(), "\n"), "had been ended") {
		t.Errorf("forced: %v, %v", answer, err)
	}
}

func TestAFollowerAsksAHubThroughTheLeader(t *testing.T) {
	p := newPair(t)
	f, _ := twoGroups(t)
	options := f.options()
	options.Cluster, options.Nodes = p.follower, &table{err: errors.New("a follower asks no node")}
	node, follower := slices.Collect(f.view().Nodes())[0].ID, NewService(options)
	roleless := caller.NewContext(t.Context(), caller.Caller{Name: "a site that joins"})
	if err := follower.askHub(roleless, node); err != nil {
		t.Errorf("a node that answers: %v", err)
	}
	if p.nodes.err = errors.New("silent"); follower.askHub(roleless, node) == nil {
		t.Error("a silent node has answered")
	}
}
