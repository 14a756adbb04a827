package northbound

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

func TestWarningsAboutEndpoints(t *testing.T) {
	for endpoint, want := range map[string]string{
		"b.example:1":            "",
		"z.example:2":            "",
		"10.0.0.1:1":             "",
		"z.example:1":            "which node z/1 of another group already uses",
		"https://Z.Example.:01":  "which node z/1 of another group already uses",
		"127.0.0.9:1":            "loopback",
		"LocalHost:1":            "loopback",
		"0.0.0.0:1":              "loopback",
		"[::ffff:127.0.0.1]:1":   "loopback",
		"[fe80::1]:1":            "link-local",
		"169.254.1.1:1":          "link-local",
		"http://169.254.169.254": "cloud metadata",
		"0x7f.1:1":               "disguised",
	} {
		f := newFleet(t, mesh())
		f.register("z/1", gateway("z.example:1"))
		f.register("z/2", gateway("z.example:1")) // a group may share one
		f.register("b/1", gateway(endpoint))
		got := strings.Join(f.convergence().GetWarnings(), "\n")
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", endpoint, got, want)
		}
	}
}

func TestWarningsSpareAFleetOnOneHost(t *testing.T) {
	f := newFleet(t, mesh())
	f.apply(&slimcppb.Command{Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{
		Session: &slimcppb.SessionName{ReplicaId: "cp-1", Counter: 1}, Group: "a", Node: "1", PeerAddress: "127.0.0.1:5",
		Details: []*slimcppb.ConnectionDetail{gateway("localhost:1")},
	}}})
	wantLines(t, f.convergence().GetWarnings())
}

func (f *fleet) loggedWarnings() string {
	var log strings.Builder
	options := f.options()
	options.Logger = hclog.New(&hclog.LoggerOptions{Output: &log})
	NewService(options).LogWarnings()
	return log.String()
}

func TestWarningsAboutLimits(t *testing.T) {
	f := newFleet(t, mesh())
	f.apply(&slimcppb.Command{Payload: &slimcppb.Command_RecordReplica{RecordReplica: &slimcppb.RecordReplica{ReplicaId: "cp-1", Schema: fsm.SchemaVersion}}})
	f.apply(&slimcppb.Command{Payload: &slimcppb.Command_FinalizeUpgrade{FinalizeUpgrade: &slimcppb.FinalizeUpgrade{Schema: fsm.SchemaVersion}}})
	config := proto.CloneOf(f.view().Fleet())
	config.Limits = &slimcppb.Limits{Groups: 3, Links: 1, SessionsPerGroup: 2, SessionsPerNode: 2, NamesPerNode: 2, NamesPerGroup: 2}
	f.apply(&slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: config}}})
	if log := f.loggedWarnings(); log != "" {
		t.Errorf("of an empty fleet: %s", log)
	}
	before := f.metrics(t)
	for _, id := range []string{"a/1", "a/2", "b/1", "c/1", "c/1"} {
		f.register(id, gateway(id[:1]+":1"))
	}
	f.announce("a/1", "u")
	f.announce("a/2", "v")
	f.announce("b/1", "x", "y", "z")
	names := []string{
		"group a has reached limits.names_per_group (2): its further names get no routes; node a/1 has 1, of which org/ns/u has 1",
		"node b/1 has reached limits.names_per_node (2): its further names get no routes; node b/1 has 2, of which org/ns/x has 1",
	}
	status := f.convergence()
	wantLines(t, status.GetWarnings(), append([]string{
		"the fleet has reached limits.groups (3): nodes of further groups wait",
		"the fleet has reached limits.links (1): further pairs of groups get no link",
		"group a has reached limits.sessions_per_group (2): further nodes wait",
		"node c/1 has reached limits.sessions_per_node (2): further streams with its id wait",
	}, names...)...)
	if !slices.Contains(status.GetLines(), "groups a and c are not linked: the fleet has reached limits.links (1)") {
		t.Errorf("%q", status.GetLines())
	}
	explained, err := f.operator(t).ExplainRoute(t.Context(), &slimcppb.ExplainRouteRequest{Name: "org/ns/z", Group: "a"})
	if err != nil {
		t.Fatal(err)
	}
	wantLines(t, explained.GetLines(), append([]string{
		"nobody announces org/ns/z", "the name is not found; did you mean org/ns/u?",
		"the fleet has reached limits.groups (3): nodes of further groups wait",
		"group a has reached limits.sessions_per_group (2): further nodes wait",
	}, names...)...)
	scrape.WantRise(t, `slimcp_state_limit_reached{limit="groups"}`, before, f.metrics(t))
	f.limitNames(4)
	log, series := f.loggedWarnings(), f.metrics(t).Series
	for _, limit := range diagnose.Limits() {
		if !strings.Contains(log, fmt.Sprintf("limit=%s ", limit)) || series[fmt.Sprintf("slimcp_state_limit_reached{limit=%q}", limit)] != 1 {
			t.Errorf("%s has no metric, or no line in:\n%s", limit, log)
		}
	}
}

func TestWarningsAboutDuplicateIDs(t *testing.T) {
	f := newFleet(t, mesh())
	f.register("a/1", gateway("a:1"))
	f.register("a/1", gateway("other:1"))
	f.findCopy("a/1")
	f.register("b/1")
	if log := f.loggedWarnings(); !strings.Contains(log, "two processes with one id: a/1") {
		t.Errorf("logged: %s", log)
	}
	var trailer metadata.MD
	stream, err := f.operator(t).ListNodes(t.Context(), &controlplanepb.NodeListRequest{}, grpc.Trailer(&trailer))
	for err == nil {
		_, err = stream.Recv()
	}
	wantLines(t, trailer.Get(DuplicateKey), "a/1")
}

func (f *fleet) limitNames(capacity uint64) {
	f.apply(&slimcppb.Command{Term: f.view().Term(), Payload: &slimcppb.Command_NameLimit{NameLimit: &slimcppb.NameLimit{Capacity: capacity, Allowed: capacity}}})
}

func TestStatusWarnsBeforeNamesFillTheMemory(t *testing.T) {
	f := newFleet(t, mesh())
	f.apply(&slimcppb.Command{Payload: &slimcppb.Command_RecordReplica{RecordReplica: &slimcppb.RecordReplica{ReplicaId: "cp-1", Schema: fsm.SchemaVersion}}})
	f.apply(&slimcppb.Command{Payload: &slimcppb.Command_FinalizeUpgrade{FinalizeUpgrade: &slimcppb.FinalizeUpgrade{Schema: fsm.SchemaVersion}}})
	f.limitNames(5)
	f.register("a/1", gateway("a:1"))
	f.announce("a/1", "u", "v", "w")
	wantLines(t, f.convergence().GetWarnings())
	before := f.metrics(t)
	f.announce("a/1", "x")
	wantLines(t, f.convergence().GetWarnings(), "the names take 80% of the replicas' memory for them: raise the memory limit of all replicas")
	scrape.WantRise(t, "slimcp_state_names_memory_ratio", before, f.metrics(t))
	if ratio := f.metrics(t).Series["slimcp_state_names_memory_ratio"]; ratio != 0.8 {
		t.Errorf("the metric is %v", ratio)
	}
	f.announce("a/1", "y", "z")
	wantLines(t, f.convergence().GetWarnings(),
		"the replicas' memory is enough for 5 names, and the fleet has 5: further names get no routes; "+
			"node a/1 has 5, of which org/ns/u has 1: raise the memory limit of all replicas")
	f.apply(&slimcppb.Command{Term: f.view().Term(), Payload: &slimcppb.Command_NameLimit{NameLimit: &slimcppb.NameLimit{Capacity: 4, Allowed: 6}}})
	wantLines(t, f.convergence().GetWarnings(), "the names take 125% of the replicas' memory for them: raise the memory limit of all replicas")
}
