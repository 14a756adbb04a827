package northbound

import (
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/internal/auth/caller"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// These are the refusals that make a default safe.

// wantRefusal checks that a change is refused with all the words, and changes nothing. Without words, it must pass.
func (f *fleet) wantRefusal(t *testing.T, change func() error, words ...string) {
	t.Helper()
	before, err := f.view().Index(), change()
	if len(words) == 0 && err != nil || len(words) > 0 && (status.Code(err) != codes.FailedPrecondition || f.view().Index() != before) {
		t.Fatalf("the answer is %v, want %q", err, words)
	}
	for _, word := range words {
		if !strings.Contains(err.Error(), word) {
			t.Errorf("the answer is %v, want %q", err, word)
		}
	}
}

func (f *fleet) registerWithSecret(group, node, secret string) {
	f.counter++
	name := &slimcppb.SessionName{ReplicaId: "r1", BootId: "b1", Counter: f.counter}
	f.sessions[group+"/"+node] = &session{name: name}
	f.do(&slimcppb.RegisterNode{
		Session: name, Group: group, Node: node, TokenHash: []byte{byte(f.counter)}, Credential: fsm.SharedSecret + ":" + auth.Fingerprint([]byte(secret)),
	})
}

func (c *client) apply(t *testing.T, config *slimcppb.FleetConfig, force bool) func() error {
	return func() error {
		return errorOf(c.ApplyFleetConfig(t.Context(), &slimcppb.ApplyFleetConfigRequest{Config: config, Force: force}))
	}
}

func TestANewSecretThatCutsANodeOffNeedsForce(t *testing.T) {
	f := fleetWithSecret(t)
	operator := f.operator(t)
	set := func(suffix string, keepOld time.Duration, force bool) func() error {
		request := &slimcppb.SetSecretRequest{Group: "a", Secret: goodSecret + suffix, KeepOldNanos: int64(keepOld), Force: force}
		return func() error {
			return errorOf(slimcppb.NewSiteServiceClient(operator.connection).SetSecret(t.Context(), request))
		}
	}
	f.wantRefusal(t, set("0", 0, false)) // No node has the first one.
	f.registerWithSecret("a", "1", goodSecret+"0")
	f.wantRefusal(t, set("0", 0, false))
	f.wantRefusal(t, set("1", 0, false), "nodes: a/1", "--keep-old", "--force")
	f.wantRefusal(t, set("1", time.Hour, false))
	f.wantRefusal(t, set("1", 0, false), "nodes: a/1", "the present one first")
	f.wantRefusal(t, set("2", time.Hour, false), "nodes: a/1", "still use the old secret")

	f.lose("a/1") // Its links may still work.
	f.wantRefusal(t, set("1", 0, false), "nodes: a/1")
	f.wantRefusal(t, set("1", 0, true))
	f.wantRefusal(t, set("2", 0, false)) // It has nothing more to lose.

	f.registerWithSecret("a", "1", goodSecret+"2")
	f.wantRefusal(t, func() error {
		return errorOf(operator.AddDomain(t.Context(), &controlplanepb.AddDomainRequest{DomainName: "a", Secret: goodSecret}))
	})
}

func TestAFileWhoseSecretCutsANodeOffNeedsForce(t *testing.T) {
	f := fleetWithSecret(t)
	f.registerWithSecret("a", "1", goodSecret)
	operator, secret := f.operator(t), secretOf("a", goodSecret+"new")
	config := &slimcppb.FleetConfig{RegistrationAuth: fsm.SharedSecret, Secrets: []*slimcppb.GroupSecret{secret}}
	preview, err := operator.PreviewFleetConfig(t.Context(), &slimcppb.PreviewFleetConfigRequest{Config: config})
	if err != nil || len(preview.GetLosses()) != 1 {
		t.Errorf("the preview is %v, %v", preview, err)
	}
	f.wantRefusal(t, operator.apply(t, config, false), "--force", "nodes: a/1", "[NEW, keep]")
	secret.Old = secretOf("a", goodSecret)
	f.wantRefusal(t, operator.apply(t, config, false))
	secret.Old = nil
	f.wantRefusal(t, operator.apply(t, config, false), "nodes: a/1")
	f.wantRefusal(t, operator.apply(t, config, true))
}

func TestAFilesSecretThatACommandsSecretHidesNeedsForceOnlyIfItChanges(t *testing.T) {
	f := fleetWithSecret(t)
	f.do(&slimcppb.AddGroup{Secret: secretOf("a", goodSecret+"command")})
	f.registerWithSecret("a", "1", goodSecret+"command")
	config := &slimcppb.FleetConfig{RegistrationAuth: fsm.SharedSecret, Secrets: []*slimcppb.GroupSecret{secretOf("a", goodSecret+"new")}}
	f.wantRefusal(t, f.operator(t).apply(t, config, false), "--force", "nodes: a/1")
	config.Secrets[0], config.Graces = secretOf("a", goodSecret), &slimcppb.Graces{DepartureMs: 5}
	f.wantRefusal(t, f.operator(t).apply(t, config, false))
}

func topologyOf(authKind string, segments ...*slimcppb.Segment) *slimcppb.FleetConfig {
	return &slimcppb.FleetConfig{RegistrationAuth: authKind, Topology: &slimcppb.Topology{Segments: segments}}
}

func TestAMisspeltHubNeedsForce(t *testing.T) {
	f := newFleet(t, star("hub"))
	f.register("hub/1", gateway("hub:1"))
	f.register("a/1")
	operator, config := f.operator(t), topologyOf(fsm.NoAuth, star("hbu"))
	preview, err := operator.PreviewFleetConfig(t.Context(), &slimcppb.PreviewFleetConfigRequest{Config: config})
	if err != nil || len(preview.GetLosses()) != 1 {
		t.Errorf("the preview is %v, %v", preview, err)
	}
	f.wantRefusal(t, operator.apply(t, config, false), "--force", "a↔hub")
	f.wantRefusal(t, operator.apply(t, config, true))
}

func TestNewTenantsNeedAGuardWhereThereCanBeOne(t *testing.T) {
	tenants := func() *slimcppb.FleetConfig {
		return topologyOf(fsm.SharedSecret, pairsSegment("1", "ha"), pairsSegment("2", "hb"))
	}
	f, template := fleetWithSecret(t), topologyOf(fsm.SharedSecret)
	operator := f.operator(t)
	template.Topology.SegmentsTemplate = "[]"
	f.wantRefusal(t, operator.apply(t, tenants(), true), "groups a and b", "guard: {trusted: [HUB], mode: enforce}", "names: {rules:")
	f.wantRefusal(t, operator.apply(t, template, false), "guard: {")
	f.wantRefusal(t, func() error {
		return errorOf(operator.PreviewFleetConfig(t.Context(), &slimcppb.PreviewFleetConfigRequest{Config: tenants()}))
	}, "guard: {")

	withoutInvitations := f.options()
	withoutInvitations.CannotInvite = "no TLS"
	f.wantRefusal(t, dial(t, withoutInvitations).apply(t, tenants(), false))
	unchanged := tenants()
	unchanged.Limits = &slimcppb.Limits{Groups: 77}
	f.wantRefusal(t, operator.apply(t, unchanged, false))

	reported := tenants()
	reported.Topology.Segments = append(reported.Topology.Segments, pairsSegment("3", "hc"))
	f.wantRefusal(t, operator.apply(t, reported, false), "guard: {")
	reported.Guard = &slimcppb.Guard{Trusted: []string{"h"}, Report: true}
	reported.Names = &slimcppb.NameRules{Rules: []*slimcppb.NameRule{{Match: "*/*/*"}}}
	f.wantRefusal(t, operator.apply(t, reported, false))
}

func TestASuggestedGuardTrustsNoTenant(t *testing.T) {
	f := fleetWithSecret(t)
	// h is the hub, and the tenant a has the suppliers s and u.
	for _, segments := range [][]*slimcppb.Segment{
		{pairsSegment("1", "ha"), pairsSegment("2", "hb"), pairsSegment("3", "ha", "hs")},
		{pairsSegment("1", "ha"), pairsSegment("2", "as")},
		{pairsSegment("1", "ha", "hs", "as"), pairsSegment("2", "ha", "hu", "au")},
	} {
		f.wantRefusal(t, f.operator(t).apply(t, topologyOf(fsm.SharedSecret, segments...), false),
			"guard: {trusted: [HUB], mode", "no tenant")
	}
}

func TestNewTenantsNeedAGuardOnceThereIsASidecar(t *testing.T) {
	f := newFleet(t)
	f.do(&slimcppb.RegisterNode{Session: &slimcppb.SessionName{ReplicaId: "r1", BootId: "b1", Counter: 1}, Group: "h", Node: "1", Held: true})
	tenants := topologyOf(fsm.NoAuth, pairsSegment("1", "ha"), pairsSegment("2", "hb"))
	f.wantRefusal(t, f.operator(t).apply(t, tenants, false), "groups a and b", "guard: {")
}

func TestTheAnswerToAForcedRestoreNamesItsLoss(t *testing.T) {
	warning := snapshotInfo(fsm.SnapshotInfo{Losses: []string{"it removes the guard"}}).GetWarning()
	if !strings.Contains(warning, "it removes the guard") {
		t.Errorf("the warning is %q", warning)
	}
}

func TestOnlySlimCPsOwnCommandsNeedAGuardForNewTenants(t *testing.T) {
	f := fleetWithSecret(t)
	as := func(program string, c change) func() error {
		connection := connect(t, NewServer(NewService(f.options()), NewHealth(), NewLiveAccess(Access{AnonymousAdmin: true})), grpc.WithUserAgent(program))
		return func() error {
			return c(t.Context(), &client{ControlPlaneServiceClient: controlplanepb.NewControlPlaneServiceClient(connection)})
		}
	}
	for _, c := range []change{addSegment("1"), addSegment("2"), addLink("h", "a", "1"), addLink("h", "b", "1")} {
		f.wantRefusal(t, as("slim-cp", c))
	}
	f.wantRefusal(t, as("slim-cp", addLink("h", "b", "2")))
	for _, c := range []change{removeLink("h", "b", "1"), addLink("h", "c", "2")} {
		f.wantRefusal(t, as("slim-cp", c), "guard: {trusted: [")
	}
	f.wantRefusal(t, as("slimctl", addLink("h", "c", "2")))
}

func TestAnEvictionThatARestartWouldForgetNeedsForce(t *testing.T) {
	f := newFleet(t)
	f.register("a/1")
	options := f.options()
	options.InMemoryByDefault = true
	sites := slimcppb.NewSiteServiceClient(dial(t, options).connection)
	for _, request := range []*slimcppb.EvictRequest{{NodeId: "a/1"}, {Group: "a"}} {
		evict := func() error { return errorOf(sites.Evict(t.Context(), request)) }
		f.wantRefusal(t, evict, "database: {type: raft", "--force")
		request.Force = true
		f.wantRefusal(t, evict)
		request.Force = false
		f.wantRefusal(t, evict) // It is evicted already.
	}
}

func TestTheDefaultListenerServesOnlyItsMachine(t *testing.T) {
	tcp := func(address string) net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address)) }
	for from, isServed := range map[string]bool{
		"127.0.0.2:1": true, "[::1]:1": true, "[::ffff:127.0.0.1]:1": true, "192.0.2.1:1": true, "192.0.2.2:1": false, "[2001:db8::1]:1": false,
	} {
		ctx := peer.NewContext(t.Context(), &peer.Peer{Addr: tcp(from), LocalAddr: tcp("192.0.2.1:50051")})
		if _, err := (Access{OnlyThisHost: true}).callerOf(ctx); (err == nil) != isServed || err != nil && !strings.Contains(err.Error(), "northbound: {") {
			t.Errorf("from %s: %v", from, err)
		}
		if _, err := (Access{}).callerOf(ctx); err != nil {
			t.Errorf("from %s to a listener that the file names: %v", from, err)
		}
	}
}

func TestACertificatesOwnRoleCountsUntilTheListenerHasRoles(t *testing.T) {
	bob := caller.Caller{Name: "bob", Names: []string{"bob"}, AuthMethod: caller.Certificate, IssuedRole: caller.Reader}
	if got := (Access{}).roleOf(bob); got != caller.Reader {
		t.Errorf("without roles, bob is %v", got)
	}
	if got := (Access{Grants: caller.Grants{{Role: caller.Admin, Names: bob.Names}}}).roleOf(bob); got != caller.Admin {
		t.Errorf("after his promotion, bob is %v", got)
	}
}

func TestOnlyTheNodeWithAnotherSecretIsOutdated(t *testing.T) {
	f := fleetWithSecret(t)
	f.registerWithSecret("a", "1", goodSecret)
	f.registerWithSecret("a", "2", goodSecret+"other")
	f.registerWithSecret("a", "3", goodSecret)
	if found := f.findingsWith("its group has another secret"); len(found) != 1 || len(f.findingsWith("a/2")) != 1 {
		t.Errorf("the findings are %v", found)
	}
}
