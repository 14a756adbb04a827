package scenarios_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/internal/auth/caller"
	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/northbound"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

const (
	changeRounds    = 60
	changesPerRound = 10
	// changeSettleTime is how long the fleet gets to follow a change, with the departure of nodes.
	changeSettleTime = 90 * time.Second
)

// TestModelOfChanges gives random commands, files and restores to random fleets, and takes the messages that the
// simulated nodes deliver as the truth. A change that is refused is then forced, to see whether it was rightly so.
func TestModelOfChanges(t *testing.T) {
	t.Parallel()
	seeds, outcomes := modelSeeds(changeRounds), map[string]int{}
	for _, seed := range seeds {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			world.Run(t, world.Options{Seed: seed, MixedReleases: true, Topology: []*slimcppb.Segment{}}, func(t *testing.T, w *world.World) {
				f := newChangedFleet(t, w, rand.New(rand.NewPCG(seed, 0)))
				for range changesPerRound {
					change := f.drawChange()
					outcomes[change.kind+" "+f.judge(change)]++
					if change.afterwards != nil {
						change.afterwards()
						time.Sleep(changeSettleTime)
					}
				}
			})
		})
	}
	t.Log(outcomes)
	for _, kind := range []string{"link remove", "segment remove", "group remove", "group add", "file", "restore"} {
		if len(seeds) >= changeRounds && (outcomes[kind+" passed"] == 0 || outcomes[kind+" refused"] == 0) {
			t.Errorf("%q was never refused, or never passed", kind)
		}
	}
}

// changedFleet is a fleet with shared secrets. Each node runs two services: rules apply only to the second.
type changedFleet struct {
	*world.World
	t       *testing.T
	random  *rand.Rand
	service *northbound.Service
	groups  []string
	nodes   []*simulator.Node
	saved   []savedFleet
	// secrets has the secret that the nodes of each group present.
	secrets sync.Map
}

type savedFleet struct {
	snapshot []byte
	config   *slimcppb.FleetConfig
	segments []fsm.SegmentInfo
}

const openService, ruledService = "open", "ruled"

// message is one from a node to a service of another node.
type message struct {
	from, to *simulator.Node
	service  string
}

func (m message) String() string { return m.from.ID() + " to " + m.service + " of " + m.to.ID() }

// drawnChange is a change, with what the manual says of it.
type drawnChange struct {
	kind, text string
	make       func(force bool) error
	// mayLose reports whether the change may lose a message without force. It is nil for none.
	mayLose func(message) bool
	// mayBeRefused is true if the change does harm that no message needs to show: it weakens a protection,
	// refuses a running name or ends a secret in use.
	mayBeRefused bool
	// afterwards, if set, is what the operator does once the change is judged.
	afterwards func()
}

type worldProposer struct{ *world.World }

func (p worldProposer) ProposeNow(ctx context.Context, command *slimcppb.Command) (fsm.Result, error) {
	return p.Replica().Propose(ctx, command)
}

func newChangedFleet(t *testing.T, w *world.World, random *rand.Rand) *changedFleet {
	f := &changedFleet{World: w, t: t, random: random, groups: strings.Split("abcdefgh"[:4+random.IntN(5)], "")}
	f.service = northbound.NewService(northbound.Options{Reader: worldReader{w}, Proposer: worldProposer{w}, CannotInvite: "no TLS"})
	config := &slimcppb.FleetConfig{RegistrationAuth: fsm.SharedSecret, Graces: world.DefaultGraces()}
	if f.chance(2) {
		config.Topology = f.drawTopology()
	}
	must.Succeed(t, f.file(config).make(true))
	if config.GetTopology() == nil {
		must.Succeed(t, f.call(controlplanepb.ControlPlaneService_AddSegment_FullMethodName, &controlplanepb.AddSegmentRequest{Name: "other"})(false))
		isInOther := f.chance(2) // The default segment cannot be removed.
		for _, link := range f.drawLinks() {
			if isInOther {
				link.segment = "other"
			}
			must.Succeed(t, f.addLink(link).make(false))
		}
	}
	for i, group := range f.groups {
		must.Succeed(t, f.setSecret(group, 0).make(false))
		f.handOutSecret(group)
		// Which node of a group is its gateway is left to chance, so only short paths have groups of two nodes.
		hasEndpoint := !f.chance(5)
		f.t.Logf("group %s has an endpoint: %v", group, hasEndpoint)
		for id := range 1 + min(1, max(0, fsm.MaxPathNodes-len(f.groups)-i)) {
			f.join(group, fmt.Sprint(group, id), hasEndpoint)
		}
	}
	time.Sleep(changeSettleTime)
	return f
}

func (f *changedFleet) join(group, id string, hasEndpoint bool) {
	node := f.Join(group, id, func(options *simulator.NodeOptions) {
		options.Credentials = func() string {
			secret, _ := f.secrets.Load(group)
			return must.Value(auth.SignToken(secret.([]byte), group, id, time.Now()))
		}
		if !hasEndpoint {
			world.NoExternal(options)
		}
	})
	node.Announce(simulator.InstanceName("org", openService, id))
	node.Announce(simulator.InstanceName("org", ruledService+"-"+group, id))
	f.nodes = append(f.nodes, node)
}

// delivered returns the messages between groups that arrive now.
func (f *changedFleet) delivered() (messages []message) {
	for _, to := range f.nodes {
		_, id, _ := strings.Cut(to.ID(), "/")
		for service, namespace := range map[string]string{openService: openService, ruledService: ruledService + "-" + to.Group()} {
			for _, from := range f.nodes {
				if from.Group() != to.Group() && f.Network.Share(from.ID(), simulator.InstanceName("org", namespace, id)) == 1 {
					messages = append(messages, message{from, to, service})
				}
			}
		}
	}
	return messages
}

// judge makes a change, by force if need be, and compares the answer with the messages that it has cost.
func (f *changedFleet) judge(change drawnChange) (outcome string) {
	f.saved = append(f.saved, savedFleet{f.Save(), f.View().Fleet(), f.View().Segments()})
	before, config, settings := f.delivered(), f.View().Fleet(), f.View().SettingsHash()
	f.t.Logf("the segments are %v", f.View().Segments())
	refusal := change.make(false)
	if refusal != nil {
		if f.View().SettingsHash() != settings {
			f.t.Fatalf("%s was refused, and has changed the settings: %v", change.text, refusal)
		}
		if change.make(true) != nil { // It is refused for another reason, as a command is while a file manages the topology.
			return "impossible"
		}
	}
	time.Sleep(changeSettleTime)
	after := f.delivered()
	harm := slices.DeleteFunc(before, func(m message) bool {
		// A group on the path of a name has its route too, although the rule does not grant that.
		return slices.Contains(after, m) || !isExported(config, m) || change.mayLose != nil && change.mayLose(m)
	})
	f.t.Logf("%s: %v", change.text, refusal)
	switch {
	case refusal == nil && len(harm) > 0:
		f.t.Fatalf("%s has passed, and lost the messages from %v", change.text, harm)
	case refusal == nil:
		return "passed"
	case len(harm) == 0 && !change.mayBeRefused:
		f.t.Fatalf("%s does no harm, and was refused: %v", change.text, refusal)
	}
	return "refused"
}

// ruleOf returns the enforced rule for a group's second service, or nil.
func ruleOf(config *slimcppb.FleetConfig, group string) *slimcppb.NameRule {
	for _, rule := range config.GetNames().GetRules() {
		if rule.GetMatch() == "org/"+ruledService+"-"+group+"/*" && !config.GetNames().GetReport() {
			return rule
		}
	}
	return nil
}

func allows(list *slimcppb.GroupList, group string) bool {
	return list == nil || slices.Contains(list.GetGroups(), group)
}

func isExported(config *slimcppb.FleetConfig, m message) bool {
	return m.service == openService || allows(ruleOf(config, m.to.Group()).GetExport(), m.from.Group())
}

func (f *changedFleet) chance(n int) bool { return f.random.IntN(n) == 0 }
func (f *changedFleet) drawGroup() string { return f.groups[f.random.IntN(len(f.groups))] }

func (f *changedFleet) drawGroups() []string {
	return slices.DeleteFunc(slices.Clone(f.groups), func(string) bool { return f.chance(3) })
}

// drawnLink is a link of a segment.
type drawnLink struct{ segment, a, b string }

func (f *changedFleet) drawLink() drawnLink {
	order, segment := f.random.Perm(len(f.groups)), fsm.DefaultSegment
	if f.chance(4) {
		segment = "other"
	}
	return drawnLink{segment, f.groups[order[0]], f.groups[order[1]]}
}

// drawLinks returns a ring or a tree, and some more links.
func (f *changedFleet) drawLinks() (links []drawnLink) {
	isRing := f.chance(2)
	for i, group := range f.groups {
		if isRing {
			links = append(links, drawnLink{fsm.DefaultSegment, group, f.groups[(i+1)%len(f.groups)]})
		} else if i > 0 {
			links = append(links, drawnLink{fsm.DefaultSegment, group, f.groups[f.random.IntN(i)]})
		}
	}
	for range f.random.IntN(4) {
		links = append(links, f.drawLink())
	}
	return links
}

func (f *changedFleet) drawTopology() *slimcppb.Topology {
	bySegment, drawn := map[string][]string{}, &slimcppb.Topology{}
	for _, link := range f.drawLinks() {
		bySegment[link.segment] = append(bySegment[link.segment], link.a+"~"+link.b)
	}
	if f.chance(4) {
		bySegment[fsm.DefaultSegment] = []string{f.drawGroup() + "~*"}
	}
	for _, name := range slices.Sorted(maps.Keys(bySegment)) {
		drawn.Segments = append(drawn.Segments, world.Segment(name, bySegment[name]...))
	}
	return drawn
}

func (f *changedFleet) drawChange() drawnChange {
	group := f.drawGroup()
	switch draw := f.random.IntN(23); {
	case draw == 20: // A drain is no change of the topology, and the group's applications go on.
		request := &slimcppb.DrainNodeRequest{NodeId: group + "/" + group + "0"}
		drain := func(bool) error { _, err := f.service.DrainNode(callContext(f.t), request); return err }
		return drawnChange{kind: "drain", text: "node drain " + request.GetNodeId(), make: drain, mayLose: func(message) bool { return true }}
	case draw == 21:
		evict := f.call(slimcppb.SiteService_Evict_FullMethodName, &slimcppb.EvictRequest{Group: group, Force: true})
		return drawnChange{kind: "group evict", text: "group evict " + group, make: evict, mayLose: func(message) bool { return true }}
	case draw == 22:
		return cutting("group forget", f.call(slimcppb.FleetService_ForgetGroup_FullMethodName, &slimcppb.ForgetGroupRequest{Group: group}), group)
	case draw < 2:
		request := &slimcppb.RemoveSecretRequest{Group: group}
		return cutting("group remove", f.call(slimcppb.SiteService_RemoveSecret_FullMethodName, request), group)
	case draw < 3:
		return f.setSecret(group, time.Duration(f.random.IntN(2))*time.Hour)
	case draw < 6 && len(f.saved) > 0:
		return f.restore(f.saved[f.random.IntN(len(f.saved))])
	case draw < 8 || f.View().ConfigManaged():
		return f.file(f.drawFile())
	case draw < 10:
		request := &controlplanepb.RemoveSegmentRequest{Name: "other"}
		return cutting("segment remove", f.call(controlplanepb.ControlPlaneService_RemoveSegment_FullMethodName, request))
	case draw < 13:
		return f.addLink(f.drawLink())
	}
	link := f.drawLink()
	largest := slices.MaxFunc(f.View().Segments(), func(a, b fsm.SegmentInfo) int { return len(a.Edges) - len(b.Edges) })
	if len(largest.Edges) > 0 {
		edge := largest.Edges[f.random.IntN(len(largest.Edges))]
		link = drawnLink{largest.Name, edge[0], edge[1]}
	}
	request := &controlplanepb.RemoveTopologyLinkRequest{Segment: link.segment, DomainA: link.a, DomainB: link.b}
	return cutting("link remove", f.call(controlplanepb.ControlPlaneService_RemoveTopologyLink_FullMethodName, request), link.a, link.b)
}

// drawFile returns the active fleet configuration with one edit.
func (f *changedFleet) drawFile() *slimcppb.FleetConfig {
	config, group := proto.CloneOf(f.View().Fleet()), f.drawGroup()
	if config.GetNames() == nil {
		config.Names = &slimcppb.NameRules{Rules: []*slimcppb.NameRule{{Match: "*/*/*"}}}
	}
	rule := &slimcppb.NameRule{Match: "org/" + ruledService + "-" + group + "/*"}
	others := slices.DeleteFunc(slices.Clone(config.Names.Rules), func(r *slimcppb.NameRule) bool { return r.GetMatch() == rule.GetMatch() })
	switch draw := f.random.IntN(16); {
	case draw < 3:
		rule.Announce, rule.Export = &slimcppb.GroupList{Groups: f.drawGroups()}, &slimcppb.GroupList{Groups: f.drawGroups()}
		config.Names.Rules = append(others, rule)
	case draw < 4:
		config.Names.Rules = others
	case draw < 5:
		config.Names.Report, config.Guard = !config.Names.Report, nil
	case draw < 6:
		config.Names, config.Guard = nil, nil
	case draw < 8:
		config.Guard = &slimcppb.Guard{Trusted: append(slices.DeleteFunc(f.drawGroups(), func(g string) bool { return g == group }), group), Report: f.chance(3)}
		config.Names.Report = false
	case draw < 12 && fsm.FileTopology(config):
		links := config.Topology.Segments[0].Links
		links[f.random.IntN(len(links))].Group += "_" // A misspelt group.
	case draw < 13:
		config.Topology = nil
	default:
		config.Topology = f.drawTopology()
	}
	return config
}

// call returns a function that makes a call with the check.
func (f *changedFleet) call(method string, request proto.Message) func(force bool) error {
	return func(force bool) error {
		ctx := caller.NewContext(callContext(f.t), caller.Caller{Role: caller.Admin})
		_, err := f.service.Change(ctx, &slimcppb.ChangeRequest{Method: method, Request: must.Value(anypb.New(request)), Force: force})
		return err
	}
}

// cutting returns a command that may cut off the groups that it names.
func cutting(kind string, call func(bool) error, groups ...string) drawnChange {
	mayLose := func(m message) bool {
		return slices.Contains(groups, m.from.Group()) || slices.Contains(groups, m.to.Group())
	}
	return drawnChange{kind: kind, text: fmt.Sprint(kind, " ", groups), make: call, mayLose: mayLose}
}

func (f *changedFleet) addLink(link drawnLink) drawnChange {
	request := &controlplanepb.AddTopologyLinkRequest{Segment: link.segment, DomainA: link.a, DomainB: link.b}
	call := f.call(controlplanepb.ControlPlaneService_AddTopologyLink_FullMethodName, request)
	return drawnChange{kind: "link add", text: fmt.Sprint("link add ", link), make: call}
}

func (f *changedFleet) setSecret(group string, keepOld time.Duration) drawnChange {
	request := &slimcppb.SetSecretRequest{Group: group, Secret: fmt.Sprintf("%032d", f.random.Uint64()), KeepOldNanos: int64(keepOld)}
	return drawnChange{
		kind: "group add", text: fmt.Sprint("group add ", group, " --keep-old ", keepOld), mayBeRefused: keepOld == 0,
		make:       f.call(slimcppb.SiteService_SetSecret_FullMethodName, request),
		afterwards: func() { f.handOutSecret(group) },
	}
}

// handOutSecret gives a group's nodes the secret that the cluster has, and restarts them.
func (f *changedFleet) handOutSecret(group string) {
	secret, _ := f.View().Secret(group)
	f.secrets.Store(group, secret.Value)
	for _, node := range f.nodes {
		if node.Group() == group {
			node.Kill()
			f.Start(node)
		}
	}
}

func (f *changedFleet) file(config *slimcppb.FleetConfig) drawnChange {
	active := f.View().Fleet()
	lacksSection := active.GetNames() != nil && config.GetNames() == nil || active.GetGuard() != nil && config.GetGuard() == nil ||
		fsm.FileTopology(active) && !fsm.FileTopology(config)
	return drawnChange{
		kind: "file", text: fmt.Sprint("the file ", config),
		make:         f.call(slimcppb.ClusterService_ApplyFleetConfig_FullMethodName, &slimcppb.ApplyFleetConfigRequest{Config: config}),
		mayLose:      func(m message) bool { return !isExported(config, m) },
		mayBeRefused: lacksSection || f.refusesMore(config) || f.guardsLess(config),
	}
}

func (f *changedFleet) refusesMore(config *slimcppb.FleetConfig) bool {
	return slices.ContainsFunc(f.groups, func(group string) bool {
		return allows(ruleOf(f.View().Fleet(), group).GetAnnounce(), group) && !allows(ruleOf(config, group).GetAnnounce(), group)
	})
}

// guardsLess reports whether an enforced guard no longer trusts a group, or trusts one that has no node.
func (f *changedFleet) guardsLess(config *slimcppb.FleetConfig) bool {
	trusted := config.GetGuard().GetTrusted()
	isDropped := func(group string) bool { return !slices.Contains(trusted, group) }
	isUnknown := func(group string) bool { _, known := f.View().Group(group); return !known }
	isEnforced := config.GetGuard() != nil && !config.GetGuard().GetReport()
	return isEnforced && (slices.ContainsFunc(f.View().Guard().GetTrusted(), isDropped) || slices.ContainsFunc(trusted, isUnknown))
}

func (f *changedFleet) restore(saved savedFleet) drawnChange {
	active := f.View().Fleet()
	isGuardedAlike := proto.Equal(active.GetGuard(), saved.config.GetGuard()) && slices.EqualFunc(f.View().Segments(), saved.segments,
		func(a, b fsm.SegmentInfo) bool { return slices.Equal(a.Groups, b.Groups) })
	mayWeaken := active.GetGuard() != nil && !isGuardedAlike || active.GetNames() != nil && !proto.Equal(active.GetNames(), saved.config.GetNames())
	return drawnChange{
		kind: "restore", text: fmt.Sprint("the restore of ", saved.config),
		mayBeRefused: mayWeaken || f.refusesMore(saved.config) || f.guardsLess(saved.config),
		make: func(force bool) error {
			_, err := fsm.RewriteSnapshot(io.Discard, bytes.NewReader(saved.snapshot), f.View(), fsm.RestoreOptions{Now: time.Now(), Force: force})
			if err == nil {
				f.ForceRestore(saved.snapshot)
			}
			return err
		},
	}
}
