package fsm

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func (h *history) after(command *slimcppb.Command) *View {
	h.t.Helper()
	after, err := h.view().After(command, h.clock)
	if err != nil {
		h.t.Fatalf("the trial: %v", err)
	}
	return after
}

func (h *history) effects(command *slimcppb.Command, source Source, cutsOff ...string) Effects {
	h.t.Helper()
	return EffectsOf(h.view(), h.after(command), Change{Source: source, CutsOff: cutsOff})
}

// harm returns what a file must be forced for, in short.
func (h *history) harm(config *slimcppb.FleetConfig, source Source) string {
	h.t.Helper()
	return inShort(h.effects(configCommand(config, ""), source).NeedingForce())
}

func inShort(effects Effects) string {
	var texts []string
	for _, effect := range effects {
		texts = append(texts, string(effect.Kind)+" "+strings.Join(effect.Subjects, " "))
	}
	return strings.Join(texts, "; ")
}

// cutLink replaces a link that is up by one that cannot be dialled.
func (h *history) cutLink(a, b string) {
	h.t.Helper()
	h.must(replaceCommand(h.between(a, b)))
	h.exhaust(h.between(a, b))
}

// linksOf returns a fleet configuration with links such as "a-b b-*".
func linksOf(links string) *slimcppb.FleetConfig {
	var pairs [][2]string
	for link := range strings.FieldsSeq(links) {
		a, b, _ := strings.Cut(link, "-")
		pairs = append(pairs, [2]string{a, b})
	}
	return fleetWith(NoAuth, nil, linksSegment(DefaultSegment, pairs...))
}

// linkedFleet has one node in each of the groups, whose names are single letters.
func linkedFleet(t *testing.T, groups, links string) (*history, map[string]SessionName) {
	h, sessions := newHistoryOf(t, SchemaVersion), map[string]SessionName{}
	h.setConfig(linksOf(links))
	for group := range strings.SplitSeq(groups, "") {
		sessions[group] = h.register(group, "n")
	}
	h.stand()
	return h, sessions
}

func TestAFileThatPartsGroupsInUseNeedsForce(t *testing.T) {
	type sessions = map[string]SessionName
	const regions = "a-h h-i i-b"
	for name, c := range map[string]struct {
		before, after string
		fault         func(*history, sessions)
		want          string
	}{
		"a misspelt link of hubs":      {regions, "a-h h-x i-b", nil, "PATH_LOST a↔b a↔i b↔h h↔i"},
		"another path":                 {regions, "h-*", nil, ""},
		"two other hubs":               {"h-*", "a-* b-*", nil, ""},
		"a link that is being dialled": {regions, "a-b a-h i-b", func(h *history, _ sessions) { h.setConfig(linksOf(regions + " a-b")) }, ""},
		"a link whose dial has failed": {regions, "a-b a-h i-b", func(h *history, _ sessions) {
			h.setConfig(linksOf(regions + " a-b"))
			h.fail(h.between("a", "b"))
		}, "PATH_LOST a↔b a↔i b↔h h↔i"},
		"a failed link's replacement": {regions, "a-b a-h i-b", func(h *history, _ sessions) {
			h.setConfig(linksOf(regions + " a-b"))
			h.must(replaceCommand(h.fail(h.between("a", "b"))))
		}, "PATH_LOST a↔b a↔i b↔h h↔i"},
		"a mesh becomes a star":   {"*-*", "h-*", nil, ""},
		"a node without a stream": {regions, "h-i i-b", func(h *history, s sessions) { h.lose(s["a"]) }, "PATH_LOST a↔b a↔h a↔i"},
		"a drained node":          {regions, "h-i i-b", func(h *history, _ sessions) { h.must(drainCommand("a/n", true)) }, ""},
		"a drained node with an application": {regions, "h-i i-b", func(h *history, s sessions) {
			h.announce(s["a"], appName("app", 1))
			h.must(drainCommand("a/n", true))
		}, "PATH_LOST a↔b a↔h a↔i"},
		"the other hub is silent":  {"h-a h-b i-a i-b", "i-a i-b h-i", func(h *history, s sessions) { h.lose(s["i"]) }, "PATH_LOST a↔b a↔h b↔h h↔i"},
		"a departed site":          {regions, "h-i i-b", func(h *history, s sessions) { h.depart("a/n", s["a"]) }, ""},
		"the hub is down":          {regions, "a-h h-x i-b", func(h *history, s sessions) { h.depart("h/n", s["h"]) }, "PATH_LOST a↔b a↔i"},
		"its only partner is down": {"a-h", "a-x", func(h *history, s sessions) { h.depart("h/n", s["h"]) }, "PATH_LOST a↔h"},
		"its partner sorts first":  {"i-h", "i-x", func(h *history, s sessions) { h.depart("h/n", s["h"]) }, "PATH_LOST h↔i"},
		"the link is down":         {"a-b", "a-x", func(h *history, _ sessions) { h.cutLink("a", "b") }, "PATH_LOST a↔b"},
		"the other hub is down":    {"h-a h-b i-a i-b", "i-a i-b h-i", func(h *history, s sessions) { h.depart("i/n", s["i"]) }, "PATH_LOST a↔b a↔h b↔h"},
		"the other link is down":   {"a-b a-h b-h", "a-b b-h", func(h *history, _ sessions) { h.cutLink("a", "b") }, "PATH_LOST a↔b a↔h"},
	} {
		h, s := linkedFleet(t, "abhi", c.before)
		if c.fault != nil {
			c.fault(h, s)
		}
		equal(t, name, h.harm(linksOf(c.after), ByFile), c.want)
		equal(t, name+", in a replica's own file", h.harm(linksOf(c.after), ByOwnFile), "")
	}
}

func TestALinkThatNobodyCanDialIsNoPath(t *testing.T) {
	h, _ := linkedFleet(t, "h", "h-* a-b c-d")
	for _, group := range []string{"a", "b"} {
		h.registerInner(group, "n")
	}
	equal(t, "without the hub's link", h.harm(linksOf("h-a a-b"), ByFile), "PATH_LOST a↔b b↔h")
	h.setConfig(linksOf("a-b"))
	equal(t, "without that link", h.harm(linksOf("a-x"), ByFile), "")
}

func TestALinkBeyondTheLimitIsNoPath(t *testing.T) {
	h, _ := linkedFleet(t, "abh", "h-*")
	moved := linksOf("a-*")
	moved.Limits = &slimcppb.Limits{Links: 1}
	equal(t, "the harm", h.harm(moved, ByFile), "PATH_LOST a↔b b↔h")
}

func TestTheFirstGuardNeedsForceIfItMisspellsAHub(t *testing.T) {
	h, _ := linkedFleet(t, "hi", "h-* i-*")
	h.registerInner("a", "n")
	h.registerInner("b", "n")
	for trusted, want := range map[string]bool{"h i_": true, "h i": false, "h i later": false, "h": false} {
		config := linksOf("h-* i-*")
		config.Guard = &slimcppb.Guard{Trusted: strings.Fields(trusted)}
		equal(t, trusted, h.effects(configCommand(config, ""), ByFile).Has(HubUnguarded), want)
	}
}

func TestAPathThatGetsTooLongNeedsForce(t *testing.T) {
	const chain = "a-b b-c c-d d-e e-f"
	h, _ := linkedFleet(t, "abcdef", chain+" f-a")
	equal(t, "six nodes", h.harm(linksOf(chain), ByFile), "")
	h.register("f", "second")
	equal(t, "a sibling beyond the sixth", h.harm(linksOf(chain), ByFile), "PATH_TOO_LONG a↔f")

	h, _ = linkedFleet(t, "abcdefg", chain+" f-g g-a")
	equal(t, "seven nodes", h.harm(linksOf(chain+" f-g"), ByFile), "PATH_TOO_LONG a↔g")
	h.setConfig(linksOf(chain + " f-g"))
	h.stand()
	equal(t, "it was too long before", h.harm(linksOf(chain+" f-g g-x"), ByFile), "")
	equal(t, "it was too long to be lost", h.harm(linksOf(chain), ByFile), "PATH_LOST b↔g c↔g d↔g e↔g f↔g")
}

func TestACommandMayCutOffTheGroupsThatItNames(t *testing.T) {
	h, config := newHistoryOf(t, SchemaVersion), linksOf("h-*")
	sessions := map[string]SessionName{}
	for _, group := range []string{"a", "b", "h"} {
		sessions[group] = h.register(group, "n")
	}
	h.announce(sessions["a"], Name{C0: "org", C1: "a", C2: "app"}, Name{C0: "org", C1: "both", C2: "app"})
	h.announce(sessions["b"], Name{C0: "org", C1: "both", C2: "app"})
	h.setConfig(fleetWith(SharedSecret, []string{"a", "b", "h"}, config.Topology.Segments...))
	remove := func(group string) *slimcppb.Command {
		return &slimcppb.Command{Payload: &slimcppb.Command_RemoveGroup{RemoveGroup: &slimcppb.RemoveGroup{Group: group, AnyTopology: true}}}
	}
	site := h.effects(remove("a"), ByCommand, "a")
	equal(t, "the effects", inShort(site), "SESSION_ENDED a/n; ANNOUNCEMENT_LOST org/a/app; PATH_LOST a↔b a↔h")
	equal(t, "the harm", inShort(site.NeedingForce()), "")
	equal(t, "the harm of the hub's removal", inShort(h.effects(remove("h"), ByCommand, "h").NeedingForce()), "PATH_LOST a↔b")
	equal(t, "the harm of an eviction", inShort(h.effects(remove("h"), 0).NeedingForce()), "")
	equal(t, "a file names no group", h.harm(fleetWith(SharedSecret, []string{"a", "h"}, config.Topology.Segments...), ByFile),
		"SESSION_ENDED b/n; PATH_LOST a↔b b↔h")

	revoked := EffectsOf(h.view(), h.view(), Change{Source: ByCommand, Revoked: []*Node{h.node("h/n")}})
	equal(t, "the harm of a revocation", inShort(revoked.NeedingForce()), "SECRET_ENDED h/n; PATH_LOST a↔b a↔h b↔h")
	h.depart("b/n", sessions["b"])
	equal(t, "a site that is down", h.harm(fleetWith(SharedSecret, []string{"a", "h"}, config.Topology.Segments...), ByFile), "GROUP_LOCKED_OUT b")
}

func TestAHubThatIsDownMayBeForgottenButNotRemoved(t *testing.T) {
	h, sessions := linkedFleet(t, "abh", "h-*")
	h.setConfig(fleetWith(SharedSecret, []string{"a", "b", "h"}, linksOf("h-*").Topology.Segments...))
	h.depart("h/n", sessions["h"])
	remove := &slimcppb.Command{Payload: &slimcppb.Command_RemoveGroup{RemoveGroup: &slimcppb.RemoveGroup{Group: "h", AnyTopology: true}}}
	forget := &slimcppb.Command{Payload: &slimcppb.Command_ForgetGroup{ForgetGroup: &slimcppb.ForgetGroup{Group: "h"}}}
	equal(t, "the harm of removing it", inShort(h.effects(remove, ByCommand, "h").NeedingForce()), "PATH_LOST a↔b")
	equal(t, "the effects of forgetting it", inShort(h.effects(forget, ByCommand, "h")), "")
	h.must(&slimcppb.Command{Payload: &slimcppb.Command_Evict{Evict: &slimcppb.Evict{Group: "h"}}})
	equal(t, "the effects of removing it after its eviction", inShort(h.effects(remove, ByCommand, "h")), "")
}

func TestWhoMustForceAWeakerProtection(t *testing.T) {
	type config = *slimcppb.FleetConfig
	addRule := func(rule *slimcppb.NameRule) func(config) {
		return func(c config) { c.Names.Rules = append(c.Names.Rules, rule) }
	}
	for name, c := range map[string]struct {
		edit      func(config)
		kind      EffectKind
		mustForce Source
	}{
		"no authentication":   {func(c config) { c.RegistrationAuth, c.Secrets = NoAuth, nil }, AuthRemoved, byAnybody},
		"another kind":        {func(c config) { c.RegistrationAuth, c.Secrets = SPIREAuth, nil }, AuthChanged, ByRestore},
		"no topology":         {func(c config) { c.Topology = nil }, TopologyRemoved, ByFile | ByOwnFile},
		"no guard":            {func(c config) { c.Guard = nil }, GuardRemoved, byAnybody},
		"the guard reports":   {func(c config) { c.Guard.Report = true }, GuardWeakened, ByRestore},
		"a trusted tenant":    {func(c config) { c.Guard.Trusted = []string{"a", "hub"} }, GuardWeakened, ByRestore},
		"a misspelt hub":      {func(c config) { c.Guard.Trusted = []string{"hbu"} }, GuardsNothing, byAnybody},
		"an untrusted hub":    {func(c config) { c.Guard.Trusted = []string{"a"} }, HubUnguarded, byOperator},
		"one segment":         {func(c config) { c.Topology = linksOf("hub-*").Topology }, GuardWeakened, ByRestore},
		"no section of rules": {func(c config) { c.Names = nil }, RulesRemoved, byAnybody},
		"a deleted rule":      {func(c config) { c.Names.Rules = nil }, RuleWeakened, ByRestore},
		"the rules report":    {func(c config) { c.Names.Report = true }, RuleWeakened, ByRestore},
		"a narrower export":   {func(c config) { c.Names.Rules[0].Export = only() }, CallersLost, ByRestore},
		"a misspelt owner":    {addRule(&slimcppb.NameRule{Match: "a/pay/*", Announce: only("a_")}), AnnouncementRefused, byAnybody},
		"a foreign wildcard":  {addRule(&slimcppb.NameRule{Match: "a/pay/>", Announce: only("a")}), RuleMatchesNothing, byAnybody},
		"another placeholder": {addRule(&slimcppb.NameRule{Match: "$GROUP/*/*"}), RuleMatchesNothing, byAnybody},
		"another case":        {addRule(&slimcppb.NameRule{Match: "a/Pay/*", Announce: only("a")}), RuleMatchesNothing, byAnybody},
		"a later service":     {addRule(&slimcppb.NameRule{Match: "a/pay2/*", Announce: only("a")}), "", 0},
		"a running odd name":  {addRule(&slimcppb.NameRule{Match: "a/c++/*", Announce: only("a")}), "", 0},
	} {
		h, edited := newHistoryOf(t, SchemaVersion), guardedFleet()
		h.register("hub", "n")
		h.register("b", "n")
		h.announce(h.register("a", "n"), Name{C0: "a", C1: "pay", C2: "ledger"}, Name{C0: "a", C1: "c++", C2: "build"})
		h.setConfig(guardedFleet())
		c.edit(edited)
		for _, source := range []Source{ByFile, ByRestore, ByOwnFile} {
			effects := h.effects(configCommand(edited, ""), source)
			isFound := effects.Has(c.kind) || c.kind == "" && len(effects) == 0
			if !isFound || effects.NeedingForce().Has(c.kind) != (c.mustForce&source != 0) || c.mustForce&source == 0 && c.kind != HubUnguarded &&
				c.kind != TopologyRemoved && len(effects.NeedingForce()) > 0 {
				t.Errorf("%s, from source %d: %+v", name, source, effects)
			}
		}
	}
}

func TestANarrowerExportTakesOnlyCallersThatHadARoute(t *testing.T) {
	const links = "h-a h-b" // Group c has no path to the name.
	h, sessions := linkedFleet(t, "abch", links)
	h.announce(sessions["a"], Name{C0: "org", C1: "a", C2: "app"})
	config := linksOf(links)
	config.Names = &slimcppb.NameRules{Rules: []*slimcppb.NameRule{{Match: "org/a/*", Export: only("h")}}}
	equal(t, "the effects", inShort(h.effects(configCommand(config, ""), ByFile)), "CALLERS_LOST org/a/app (group b)")
}

// A group on the path to a caller has the name's route, whatever the rule says.
func TestANarrowerExportTakesACallerThatOnlyTheOldLinksKeepOnThePath(t *testing.T) {
	for links, want := range map[string]string{
		"a-b b-c": "",
		"a-b a-c": "CALLERS_LOST org/a/app (group b)",
		"a-c":     "PATH_LOST a↔b b↔c",
	} {
		h, sessions := linkedFleet(t, "abc", "a-b b-c")
		h.announce(sessions["a"], Name{C0: "org", C1: "a", C2: "app"})
		config := linksOf(links)
		config.Names = &slimcppb.NameRules{Rules: []*slimcppb.NameRule{{Match: "org/a/*", Export: only("c")}}}
		equal(t, links, h.harm(config, ByRestore), want)
	}
}

func TestOnlyAHubWithNeighboursNeedsForceToLoseItsGuard(t *testing.T) {
	for links, want := range map[string]string{
		"h-a i-a": "HUB_UNGUARDED i",
		"h-a":     "GUARD_WEAKENED turns the guard off at group i",
	} {
		trusting := func(hubs ...string) *slimcppb.FleetConfig {
			config := linksOf(links)
			config.Guard = &slimcppb.Guard{Trusted: hubs}
			return config
		}
		h, _ := linkedFleet(t, "ahi", links)
		h.setConfig(trusting("h", "i"))
		equal(t, links, inShort(h.effects(configCommand(trusting("h"), ""), ByFile)), want)
	}
}

func TestAuthenticationIsProtectedBeforeAnyNodeHasRegistered(t *testing.T) {
	h := newHistoryOf(t, SchemaVersion)
	h.setConfig(fleetWith(SharedSecret, nil))
	equal(t, "the harm", h.harm(linksOf("h-*"), ByFile), "AUTHENTICATION_REMOVED shared_secret to none")
}

func TestOnlyANewRuleMustMatchSomething(t *testing.T) {
	h, config := newHistoryOf(t, SchemaVersion), linksOf("h-*")
	config.Names = &slimcppb.NameRules{Rules: []*slimcppb.NameRule{{Match: "a/b/#"}}}
	h.setConfig(config)
	next := linksOf("h-*")
	next.Names = &slimcppb.NameRules{Rules: []*slimcppb.NameRule{{Match: "a/b/#"}, {Match: "a/c/*"}}}
	equal(t, "the harm", h.harm(next, ByFile), "")
}

func TestAReplicasOwnFileStaysPendingIfItRemovesMostLinks(t *testing.T) {
	for _, c := range []struct {
		sites, kept int
		isPending   bool
	}{{9, 0, false}, {20, 10, false}, {20, 9, true}, {10, 0, true}} {
		h, _ := linkedFleet(t, "h", "h-*")
		kept := "h-nobody"
		for i := range c.sites {
			if h.register(fmt.Sprint("g", i), "n"); i < c.kept {
				kept += fmt.Sprint(" h-g", i)
			}
		}
		equal(t, fmt.Sprint(c), strings.HasPrefix(h.harm(linksOf(kept), ByOwnFile), string(MostLinksRemoved)), c.isPending)
	}
}

func TestEveryEffectHasASentence(t *testing.T) {
	subjects := strings.Split("abcdefghijkl", "")
	for kind := range effectRules {
		if text := (Effect{Kind: kind, Subjects: subjects}).String(); !strings.Contains(text, "i, j and 2 more") || strings.Contains(text, "%!") {
			t.Errorf("%s: %s", kind, text)
		}
	}
}

// The race detector sees it if a trial writes to what it shares with the log and with other trials.
func TestATrialChangesNothing(t *testing.T) {
	h, sessions := linkedFleet(t, "abh", "h-* a-b")
	h.cutLink("a", "b")
	view, hash := h.view(), snapshotBytes(t, h.store)
	evict := &slimcppb.Command{Payload: &slimcppb.Command_Evict{Evict: &slimcppb.Evict{Group: "a"}}}
	var trials sync.WaitGroup
	for range 4 {
		trials.Go(func() {
			if after, err := view.After(evict, view.Clock()); err != nil || !after.Evicted("a", "") {
				t.Errorf("the trial has not evicted the group: %v", err)
			}
		})
	}
	equal(t, "the state during the trials", snapshotBytes(t, h.store), hash)
	h.depart("a/n", sessions["a"])
	trials.Wait()
	equal(t, "evicted in the view", view.Evicted("a", ""), false)
	equal(t, "evicted in the state", h.view().Evicted("a", ""), false)
	h.check()
}

// BenchmarkEffectsOf checks files in a fleet of 200 sites with 10,000 names.
func BenchmarkEffectsOf(b *testing.B) {
	h := newHistoryOf(b, SchemaVersion)
	h.setConfig(linksOf("h-* i-*"))
	h.register("h", "n")
	h.register("i", "n")
	ruled := linksOf("h-* i-*")
	ruled.Names = &slimcppb.NameRules{}
	for site := range 200 {
		group, names := fmt.Sprint("g", site), make([]Name, 50)
		for i := range names {
			names[i] = Name{C0: "org", C1: group, C2: fmt.Sprint("app", i)}
		}
		h.announce(h.register(group, "n"), names...)
		ruled.Names.Rules = append(ruled.Names.Rules, &slimcppb.NameRule{Match: "org/" + group + "/*", Export: only("h", "g0")})
	}
	for name, config := range map[string]*slimcppb.FleetConfig{"one hub": linksOf("h-*"), "no hub": linksOf("x-*"), "mesh": linksOf("*-*"), "rules": ruled} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				after := h.after(configCommand(config, ""))
				h.view().FleetChange(after)
				EffectsOf(h.view(), after, Change{Source: ByFile})
			}
		})
	}
}
