package fsm

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func tenantSegments() []*slimcppb.Segment {
	return []*slimcppb.Segment{linksSegment("a", [2]string{"hub", "a"}), linksSegment("b", [2]string{"hub", "b"})}
}

// guardedFleet returns the configuration of two tenants with every protection.
func guardedFleet() *slimcppb.FleetConfig {
	config := fleetWith(SharedSecret, []string{"a", "b", "hub"}, tenantSegments()...)
	config.Guard = &slimcppb.Guard{Trusted: []string{"hub"}}
	config.Names = &slimcppb.NameRules{Rules: []*slimcppb.NameRule{{Match: "$group/*/*", Announce: &slimcppb.GroupList{Groups: []string{"$group"}}}}}
	return config
}

func (h *history) setConfig(config *slimcppb.FleetConfig) {
	h.t.Helper()
	h.must(configCommand(config, ""))
}

func TestARestoreThatCutsOrWeakensNeedsForce(t *testing.T) {
	for want, older := range map[string]func(*slimcppb.FleetConfig){
		"":                     func(c *slimcppb.FleetConfig) { c.Limits = &slimcppb.Limits{Groups: 77} },
		"to each other: b↔hub": func(c *slimcppb.FleetConfig) { c.Topology.Segments = c.Topology.Segments[:1] },
		"from shared_secret to none": func(c *slimcppb.FleetConfig) {
			c.RegistrationAuth, c.Secrets, c.Guard = NoAuth, nil, nil
		},
		"removes the guard":            func(c *slimcppb.FleetConfig) { c.Guard = nil },
		"lets the guard only report":   func(c *slimcppb.FleetConfig) { c.Guard.Report = true },
		"lets the guard trust group a": func(c *slimcppb.FleetConfig) { c.Guard.Trusted = []string{"a", "hub"} },
		"into one segment": func(c *slimcppb.FleetConfig) {
			c.Topology.Segments = []*slimcppb.Segment{linksSegment("all", [2]string{"hub", "*"})}
		},
		"the rule for $group/*/* forbids": func(c *slimcppb.FleetConfig) { c.Names.Rules[0].Announce = nil },
	} {
		h, config := newHistoryOf(t, SchemaVersion), guardedFleet()
		older(config)
		h.setConfig(config)
		file := snapshotBytes(t, h.store)
		h.setConfig(fleetWith(NoAuth, nil))
		for _, group := range []string{"hub", "a", "b"} {
			h.register(group, "n")
		}
		h.setConfig(guardedFleet())

		_, err := RewriteSnapshot(io.Discard, bytes.NewReader(file), h.view(), RestoreOptions{Now: h.clock})
		if errors.Is(err, ErrDestructive) != (want != "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if warnings := strings.Join(h.restore(file).RestoreWarnings(), "\n"); !strings.Contains(warnings, want) || want == "" && warnings != "" {
			t.Errorf("the forced restore warns %q, want %q", warnings, want)
		}
	}
}

func TestARestoreThatProtectsMoreNeedsNoForce(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	h.setConfig(guardedFleet())
	file := snapshotBytes(t, h.store)
	h.setConfig(fleetWith(SharedSecret, []string{"a", "b", "hub"}, tenantSegments()...))
	if info, _ := h.rewrite(file, RestoreOptions{Now: h.clock}); len(info.RestoreWarnings()) > 0 {
		t.Errorf("the warnings are %q", info.RestoreWarnings())
	}
}

func TestARestoreBringsNoUnguardedTenantsToSidecars(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	h.setConfig(fleetWith(NoAuth, nil, tenantSegments()...))
	file := snapshotBytes(t, h.store)
	h.setConfig(fleetWith(NoAuth, nil, linksSegment("all", [2]string{"hub", "*"})))
	h.rewrite(file, RestoreOptions{Now: h.clock})

	h.registerWithSidecar("hub", "n", false)
	if _, err := RewriteSnapshot(io.Discard, bytes.NewReader(file), h.view(), RestoreOptions{Now: h.clock}); !errors.Is(err, ErrDestructive) {
		t.Errorf("got %v", err)
	}
}

func TestARestoreThatTurnsAuthenticationOnNeedsNoForce(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	h.setConfig(fleetWith(SharedSecret, nil))
	file := snapshotBytes(t, h.store)
	h.setConfig(fleetWith(NoAuth, nil))
	info, _ := h.rewrite(file, RestoreOptions{Now: h.clock})
	equal(t, "warnings", strings.Join(info.RestoreWarnings(), ""), "")
}

func TestARestoreOfTheClustersOwnStateNeedsNoForce(t *testing.T) {
	h, unguarded := newHistoryOf(t, SchemaVersion), guardedFleet()
	unguarded.Guard = nil
	h.setConfig(unguarded)
	file := snapshotBytes(t, h.store)
	h.setConfig(guardedFleet())
	info, _ := h.rewrite(file, RestoreOptions{Now: h.clock, Own: true})
	equal(t, "losses", strings.Join(info.Losses, ""), "it removes the guard")
}

func TestARestoreLinksByTheSegmentsThatItsTemplateHadRendered(t *testing.T) {
	h, config := newHistoryOf(t, SchemaVersion), fleetWith(NoAuth, nil)
	star := linksSegment(DefaultSegment, [2]string{"hub", "a"})
	h.register("hub", "n")
	h.register("a", "n")
	h.must(templateCommand(h, config, star))
	file := snapshotBytes(t, h.store)
	h.setConfig(fleetWith(NoAuth, nil, star))
	info, _ := h.rewrite(file, RestoreOptions{Now: h.clock})
	equal(t, "warnings", strings.Join(info.RestoreWarnings(), ""), "")
}

func TestAMisspeltTrustedGroupIsALoss(t *testing.T) {
	fleet := func(guard *slimcppb.Guard) *slimcppb.FleetConfig {
		config := fleetWith(NoAuth, nil, linksSegment(DefaultSegment, [2]string{"hub-a", "*"}, [2]string{"hub-b", "*"}))
		config.Guard = guard
		return config
	}
	both := &slimcppb.Guard{Trusted: []string{"hub-a", "hub-b"}}
	for name, c := range map[string]struct {
		before, after *slimcppb.Guard
		want          string
	}{
		"one of two":    {both, &slimcppb.Guard{Trusted: []string{"hub-a", "hub_b"}}, "without the guard: hub-b"},
		"a first guard": {nil, &slimcppb.Guard{Trusted: []string{"hub_a"}}, "so nothing would be guarded"},
		"a later hub":   {both, &slimcppb.Guard{Trusted: []string{"hub-a", "hub-b", "hub-c"}}, ""},
		"only reports":  {both, &slimcppb.Guard{Trusted: []string{"hub-a", "hub-b"}, Report: true}, ""},
	} {
		h := newHistory(t)
		h.setConfig(fleet(c.before))
		h.register("hub-a", "n")
		h.register("hub-b", "n")
		h.registerInner("a", "n")
		got := strings.Join(h.effects(configCommand(fleet(c.after), ""), ByFile).NeedingForce().Lines(), "; ")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: the losses are %q, want %q", name, got, c.want)
		}
	}
}

func TestARestoreNamesTheEvictionsOfAnotherCluster(t *testing.T) {
	h := newHistory(t)
	staging := h.anotherCluster()
	for _, group := range []string{"paris", "elsewhere"} {
		staging.must(&slimcppb.Command{Payload: &slimcppb.Command_Evict{Evict: &slimcppb.Evict{Group: group}}})
	}
	h.register("paris", "n")
	equal(t, "losses", h.restore(snapshotBytes(t, staging.store)).Losses, []string{
		"it ends the sessions and links of nodes: paris/n", `no later restore undoes an eviction: "slim-cp eviction list" names the way back`,
	})
}
