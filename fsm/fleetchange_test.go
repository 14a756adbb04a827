package fsm

import (
	"slices"
	"strings"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func fleetWith(auth string, secrets []string, segments ...*slimcppb.Segment) *slimcppb.FleetConfig {
	config := &slimcppb.FleetConfig{RegistrationAuth: auth, Topology: &slimcppb.Topology{Segments: segments}}
	for _, group := range secrets {
		config.Secrets = append(config.Secrets, &slimcppb.GroupSecret{Group: group, Secret: []byte(strings.Repeat("s", MinSecretBytes))})
	}
	return config
}

func segmentOf(links ...*slimcppb.Adjacency) *slimcppb.Segment {
	return &slimcppb.Segment{Name: DefaultSegment, Links: links}
}

func TestFleetChangeLines(t *testing.T) {
	h := newHistory(t)
	before := fleetWith(SharedSecret, []string{"a", "b"}, segmentOf(&slimcppb.Adjacency{Group: "a", Neighbors: []string{"b"}}))
	for _, group := range []string{"a", "b", "c"} {
		h.register(group, "n")
	}
	h.must(&slimcppb.Command{Payload: &slimcppb.Command_SetFleetConfig{SetFleetConfig: &slimcppb.SetFleetConfig{Config: before}}})
	after := fleetWith(SharedSecret, []string{"a", "c"}, segmentOf(&slimcppb.Adjacency{Group: "a", Neighbors: []string{"c"}}))
	after.Secrets[0].Secret[0] = 'x'
	after.Graces = &slimcppb.Graces{DepartureMs: 5}
	got := h.view().FleetChange(h.after(configCommand(after, "")))
	want := []string{
		"secrets added: group c", "secrets changed: group a", "secrets removed: group b", "evicted for lack of a secret: group b",
		"links removed: 1 of 1: a↔b", "links added: 1: a↔c", "changed: sessions",
	}
	if !slices.Equal(got.Lines(), want) {
		t.Errorf("lines %q, want %q", got.Lines(), want)
	}
	none := h.view().FleetChange(h.after(configCommand(&slimcppb.FleetConfig{}, "")))
	if lines := strings.Join(none.Lines(), "\n"); !strings.Contains(lines, "registration_auth: shared_secret -> none\n") ||
		!strings.Contains(lines, "topology: managed by operators\n") {
		t.Errorf("lines %s", lines)
	}
	if same := h.view().FleetChange(h.after(configCommand(before, ""))); len(same.Lines()) > 0 {
		t.Errorf("the same document: %+v", same)
	}
}
