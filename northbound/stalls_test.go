package northbound

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/test/rig/scrape"
)

const stalled = slimcppb.Reason_REASON_MESSAGES_STALLED

var outboxes = map[string]*slimcppb.Outbox{
	"busy":    {Bytes: 1 << 20, WaitSeconds: 7},
	"waits":   {Bytes: 5 << 20, WaitSeconds: 8, DroppedMessages: 3},
	"full":    {Bytes: 32 << 20, WaitSeconds: 2, HoldsBack: true},
	"drops":   {Bytes: 32 << 20, WaitSeconds: 70, DroppedMessages: 12, RecentlyDropped: 9},
	"dropped": {DroppedMessages: 12, RecentlyDropped: 9},
}

// congested returns the reports of sidecars that count each accepted link. In the hops, "a=h" says that h
// does not take the messages of a, and "h-a" that the hop from h to a is saturated. A word such as "h:c:waits"
// names one of outboxes for the hop from h to c.
func (f *fleet) congested(hops string) func(fsm.SessionName) *slimcppb.TrafficReport {
	flow := func(from, to string) *slimcppb.Flow {
		flow := &slimcppb.Flow{Messages: uint64(from[0]), Bytes: 1000 * uint64(from[0])}
		if slices.Contains(strings.Fields(hops), from+"="+to) {
			flow.Congestion = slimcppb.Congestion_CONGESTION_NOT_TAKEN
		} else if slices.Contains(strings.Fields(hops), from+"-"+to) {
			flow.Congestion = slimcppb.Congestion_CONGESTION_SATURATED
		}
		for name, outbox := range outboxes {
			if slices.Contains(strings.Fields(hops), from+":"+to+":"+name) {
				flow.Outbox = outbox
			}
		}
		return flow
	}
	return func(session fsm.SessionName) *slimcppb.TrafficReport {
		node, ok := f.view().SessionNode(session)
		if !ok || hops == "" {
			return nil
		}
		report := &slimcppb.TrafficReport{}
		for link := range f.view().LinksOf(node.ID) {
			if site := link.SourceGroup; link.DestNode == node.ID {
				report.Neighbours = append(report.Neighbours, &slimcppb.NeighbourTraffic{Group: site, Received: flow(site, node.Group), Sent: flow(node.Group, site)})
			}
		}
		return note.BoundedTraffic(report, note.MaxTrafficBytes)
	}
}

func (f *fleet) serveCongested(hops string) *Service {
	options := f.options()
	options.Traffic = f.congested(hops)
	return NewService(options)
}

func threeSites(t *testing.T) *fleet { return hubFleet(t, "h i a b c", bothHubs()) }

var stallSituations = []Situation{{
	Name: "a sender waits for a hung site", Reason: stalled, Subject: "c", Impact: diagnose.Unknown, Colours: "a? c?",
	Node: "a/1", Explain: "route org/ns/b a", Verdict: isUnverified, build: threeSites, congested: "a=h h=c",
}, {
	Name: "nobody is seen to wait for a hung site", Reason: stalled, Subject: "c", Quiet: true, Colours: "c?",
	Node: "c/1", Explain: "route org/ns/c a", Verdict: isUnverified, build: threeSites, congested: "h=c",
}, {
	Name: "a sender waits for a slow line", Reason: stalled, Subject: "c", Impact: diagnose.Unknown, Colours: "a? c?",
	Node: "c/1", Explain: "link h c", Verdict: isUnverified, build: threeSites, congested: "a=h h-c",
}, {
	Name: "a hung site loses messages", Reason: stalled, Subject: "c", Impact: diagnose.Loss, Colours: "c!",
	Node: "c/1", Explain: "route org/ns/c a", Verdict: isUnverified, build: threeSites, congested: "h=c h:c:drops",
}}

func TestStallIsBlamedOnTheGroupAtItsEnd(t *testing.T) {
	f := threeSites(t)
	link, _ := f.view().LinkBetween("h", "i")
	// The first of these two has dialled the other, whose sidecar counts their link.
	named := strings.NewReplacer("DIALLER", link.SourceGroup, "DIALLED", link.DestGroup)
	for hops, want := range map[string]string{
		"h-c":             "",
		"h-c a=i i=b":     "b: from i; a waits",
		"h=c":             "c: from h",
		"h=c i=c":         "c: from h, i",
		"a=h b=h h=c":     "c: from h; a, b waits",
		"a=h h-c":         "c: from h, slowly; a waits",
		"a=h h=b h-c":     "b: from h; a waits | c: from h, slowly; a waits",
		"a=h":             "h: ; a waits",
		"a=h i=c":         "c: from i | h: ; a waits",
		"a=h h=a":         "a: from h; a waits",
		"a=h c=h h=c":     "c: from h; a, c waits",
		"h=c c=i":         "c: from h | i: ; c waits",
		"a=h c=h h=a h=c": "a: from h; a, c waits | c: from h; a, c waits",

		"a=DIALLER DIALLER=DIALLED DIALLED=c": "c: from DIALLED; a, DIALLER waits",
		"a=DIALLED DIALLED=DIALLER DIALLER=c": "c: from DIALLER | DIALLER: from DIALLED; a waits",
		"DIALLER=DIALLED DIALLED=DIALLER":     "DIALLER: from DIALLED; DIALLER waits",
	} {
		brief := strings.NewReplacer(
			"groups ", "", "group ", "", " does not take its messages", ": ", " fast enough", ", slowly", ", and all messages from", ";", " wait", " waits")
		var got []string
		for _, finding := range diagnose.Fleet(f.serveCongested(named.Replace(hops)).diagnosisInput(f.view())).Findings {
			if finding.Reason == stalled {
				got = append(got, strings.Join(strings.Fields(brief.Replace(finding.Cause)), " "))
				if waits := strings.Contains(finding.Cause, "wait"); waits != (finding.Impact > diagnose.None) || finding.Blocking {
					t.Errorf("%s: %+v", hops, finding)
				}
			}
		}
		if got := strings.Join(got, " | "); got != named.Replace(want) {
			t.Errorf("%s: got %q, want %q", named.Replace(hops), got, named.Replace(want))
		}
	}
}

func TestOutboxSaysWhoIsSlowAndWhatThatCosts(t *testing.T) {
	const slow, hung = "group c does not take its messages from h fast enough", "group c does not take its messages from h"
	for hops, want := range map[string]string{
		"h-c h:c:busy":              "",
		"h-c h:c:waits":             "IMPACT_NONE " + slow + " (5.0 MiB waiting for up to 8s, 0 dropped)",
		"h=c h:c:drops":             "IMPACT_LOSS " + hung + " (32.0 MiB waiting for up to 1m10s, 9 dropped) restart a member",
		"h:c:dropped":               "IMPACT_LOSS group c did not take its messages from h in time, and has lost 9 of them restart a member",
		"h=c h:c:waits i:c:dropped": "IMPACT_LOSS " + hung + ", i (5.0 MiB waiting for up to 8s, 9 dropped) restart a member",
		"a=h h-c h:c:full h=b h:b:waits": "IMPACT_NONE group b does not take its messages from h (5.0 MiB waiting for up to 8s, 0 dropped) | " +
			"IMPACT_UNKNOWN " + slow + " (32.0 MiB waiting for up to 2s, 0 dropped), and all messages from group a wait",
		"h-c h:c:full": "IMPACT_NONE " + slow + " (32.0 MiB waiting for up to 2s, 0 dropped), and its full outbox slows down the sites that send to it",
		// An outbox with room holds up nobody, so the cause is at the hub.
		"a=h h-c h:c:busy": "IMPACT_UNKNOWN group h does not take its messages, and all messages from group a wait",
	} {
		f := threeSites(t)
		var got []string
		for _, finding := range diagnose.Fleet(f.serveCongested(hops).diagnosisInput(f.view())).Findings {
			if text := fmt.Sprint(finding.Impact, " ", finding.Cause); strings.Contains(finding.Remedy, "member of a channel") {
				got = append(got, text+" restart a member")
			} else if finding.Reason == stalled {
				got = append(got, text)
			}
		}
		if slices.Sort(got); strings.Join(got, " | ") != want {
			t.Errorf("%s: got %q, want %q", hops, got, want)
		}
	}
}

func TestDropsForATenantOnlyWarn(t *testing.T) {
	for trusted, want := range map[string]diagnose.Impact{"a": diagnose.None, "a b": diagnose.Loss} {
		f := withMTLS(t)
		guardedBy("enforce", strings.Fields(trusted)...)(f)
		found := diagnose.Fleet(f.serveCongested("a=b a:b:drops").diagnosisInput(f.view())).Findings
		if found = found.Where(func(f *diagnose.Finding) bool { return f.Reason == stalled }); len(found) != 1 || found[0].Impact != want {
			t.Errorf("with %q trusted: %v for %q", trusted, found.Impact(), found.Texts())
		}
	}
}

func TestPastDropsConcernNoRoute(t *testing.T) {
	f := threeSites(t)
	name := diagnose.NamePattern{Name: fsm.Name{C0: "org", C1: "ns", C2: "c"}, AnyInstance: true}
	in := f.serveCongested("h:c:dropped").diagnosisInput(f.view())
	if trace := diagnose.TraceRoute(in, diagnose.RouteQuery{Name: name, From: "a"}); !trace.Works() {
		t.Errorf("got %q", trace.Lines)
	}
}

// A site of a mesh accepts links, and passes no messages on.
func TestStallInAMeshEndsAtTheReceiver(t *testing.T) {
	f := serviceFleet(t, "abc", "", mesh())
	dialled := map[string][]string{}
	for link := range f.view().Links() {
		dialled[link.DestGroup] = append(dialled[link.DestGroup], link.SourceGroup)
	}
	checked := false
	for site, by := range dialled {
		if len(by) < 2 {
			continue
		}
		checked = true
		found := diagnose.Fleet(f.serveCongested(by[0] + "=" + site + " " + site + "-" + by[1]).diagnosisInput(f.view())).Findings
		if found = found.Where(func(f *diagnose.Finding) bool { return f.Reason == stalled }); len(found) != 1 || found[0].Subject.Name != site {
			t.Errorf("%s does not take its messages, and status says %q", site, found.Texts())
		}
	}
	if !checked {
		t.Errorf("no site accepts two links: %v", dialled)
	}
}

func TestStallConcernsOnlyTheMessagesOnItsHops(t *testing.T) {
	f := threeSites(t)
	in := f.serveCongested("a=h h=c").diagnosisInput(f.view())
	for way, works := range map[string]bool{"ab": false, "ac": false, "bc": false, "ba": true, "cb": true} {
		name := diagnose.NamePattern{Name: fsm.Name{C0: "org", C1: "ns", C2: way[1:]}, AnyInstance: true}
		if trace := diagnose.TraceRoute(in, diagnose.RouteQuery{Name: name, From: way[:1]}); trace.Works() != works || !works && trace.Reason() != stalled {
			t.Errorf("%c to %c: %q", way[0], way[1], trace.Lines)
		}
	}
}

// The hub's sidecar may still have the old connection.
func TestLinkThatIsDownHasNoTraffic(t *testing.T) {
	f := threeSites(t)
	f.failLink("c", "h")
	in := f.serveCongested("h=c").diagnosisInput(f.view())
	if down, up := in.TrafficOf(f.link("c", "h")), in.TrafficOf(f.link("a", "h")); down != nil || up == nil {
		t.Errorf("the link that is down has %v, and one that is up %v", down, up)
	}
}

// The session of a hub without power lasts for some seconds more, and so does its last report.
func TestUnreachableHubHasNoTraffic(t *testing.T) {
	f := threeSites(t)
	f.do(&slimcppb.SetAside{NodeId: "h/1", Session: f.sessions["h/1"].name, State: fsm.Unreachable})
	if got := f.serveCongested("h=c").diagnosisInput(f.view()).TrafficOf(f.link("c", "h")); got != nil {
		t.Errorf("got %v", got)
	}
}

func TestMetricsHaveTheTrafficOfCountedLinks(t *testing.T) {
	f := oneHub(t)
	const there, back = `slimcp_link_messages_total{from="a",node_id="h/1",to="h"}`, `slimcp_link_bytes_total{from="h",node_id="h/1",to="a"}`
	if got := scrape.Collect(t, f.serveCongested("h-a").Collectors()...).Series; got[there] != 'a' || got[back] != 1000*'h' {
		t.Errorf("the counts are %v and %v", got[there], got[back])
	}
	got := scrape.Collect(t, f.serveCongested("h:a:drops").Collectors()...).Series
	for name, want := range map[string]float64{"outbox_bytes": 32 << 20, "outbox_wait_seconds": 70, "dropped_messages_total": 12} {
		if got := got["slimcp_link_"+name+`{from="h",node_id="h/1",to="a"}`]; got != want {
			t.Errorf("%s is %v, want %v", name, got, want)
		}
	}
	if _, shown := scrape.Collect(t, f.serveCongested("").Collectors()...).Series[there]; shown {
		t.Error("a link whose traffic is unknown has a series")
	}
}
