package reconciler_test

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/dataplane"
	"github.com/slim-cp/slim-cp/fsm"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/suite"
	"github.com/slim-cp/slim-cp/test/world"
)

var (
	modelSeed = flag.Uint64("model.seed", 0, "replay the round of the model test with this seed; 0: the default rounds")
	modelLong = flag.Int("model.rounds", 0, "number of rounds of the model test, of random seeds or from -model.seed on; 0: the default rounds")
	modelLog  = flag.Bool("model.log", false, "print the events of the model test, and the control plane's log there and in tests with sites")
)

const (
	// A full run. A round is a world of its own with a seed of its own.
	modelRounds   = 14
	sweptRounds   = 6   // of TestModel, whose rounds are five times as long
	modelQuiesces = 4   // of a round
	modelEvents   = 240 // before each of them
	modelGroups   = 5
	modelMembers  = 3 // of each group
)

// TestModel lets a fleet live through a random life and checks, whenever it has
// come to rest, that everything is as topology and applications ask. A round
// that fails names its seed, and leaves its journal in a file. -model.seed plays the same steps
// again, but goroutines may take other turns, so a rare failure needs -count.
func TestModel(t *testing.T) {
	suite.Heavy(t)
	seeds := modelSeeds(sweptRounds)
	counts := map[string]int{}
	for _, seed := range seeds {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { playRound(t, newRound(seed, modelQuiesces, counts)) })
	}
	expectEveryKind(t, slices.Concat(events, moveEvents, trafficEvents), counts, len(seeds) >= sweptRounds, 20)
}

// expectEveryKind logs how often each kind of step had an effect. After a full run, each must have had
// it some times: a step that always misses its target would test nothing.
func expectEveryKind(t *testing.T, kinds []event, counts map[string]int, full bool, least int) {
	t.Helper()
	for _, e := range kinds {
		t.Logf("%6d × %s", counts[e.kind], e.kind)
		if full && counts[e.kind] < least && e.kind != "finalize-upgrade" {
			t.Errorf("only %d events of kind %q", counts[e.kind], e.kind)
		}
	}
}

// modelSeeds returns the seeds of the rounds that the flags ask for.
func modelSeeds(rounds int) []uint64 {
	first := max(*modelSeed, 1)
	switch {
	case *modelLong > 0:
		rounds, first = *modelLong, cmp.Or(*modelSeed, 1+rand.Uint64N(1<<48))
	case *modelSeed != 0:
		rounds = 1
	}
	seeds := make([]uint64, rounds)
	for i := range seeds {
		seeds[i] = first + uint64(i)
	}
	return seeds
}

// modelOutput is where a round logs to; nil: nowhere.
func modelOutput() io.Writer {
	if *modelLog {
		return os.Stderr
	}
	return nil
}

// round is one life of a fleet.
type round struct {
	seed    uint64
	rests   int
	options world.Options
	// counts, if it is not nil, gets the number of steps of each kind that had an effect.
	counts map[string]int
}

func newRound(seed uint64, rests int, counts map[string]int) round {
	return round{seed: seed, rests: rests, options: world.Options{Seed: seed}, counts: counts}
}

func (r round) worldOptions() world.Options {
	options := r.options
	options.Log, options.Journal, options.Schema = modelOutput(), true, modelSchema(r.seed)
	options.Reconciler.LongList = int(r.seed % 2) // Every other round is played as in a large fleet.
	return options
}

// playRound plays a round of TestModel, and returns its steps.
func playRound(t *testing.T, r round) (steps []string) {
	random := rand.New(rand.NewPCG(r.seed, 2))
	options := r.worldOptions()
	if random.IntN(2) == 0 {
		options.Teardown = 20 * time.Millisecond
	}
	options.Reconciler.OrphanDetection = random.IntN(2) == 0
	world.Run(t, options, func(t *testing.T, w *world.World) {
		m := &model{t: t, w: w, random: random, counts: r.counts, events: slices.Concat(events, moveEvents, trafficEvents)}
		defer m.printStory()
		m.populate()
		for range r.rests {
			m.chooseTopologies()
			for range modelEvents {
				m.step()
			}
			m.rest()
		}
		steps = m.steps
	})
	return steps
}

// model is the driver of one round. Its steps depend on its seed and on its
// earlier steps, never on what the control plane made of them.
type model struct {
	t       *testing.T
	w       *world.World
	random  *rand.Rand
	counts  map[string]int
	members []*member
	events  []event
	// topologies to choose from until the next rest. Names that several groups
	// announce occur only with topologies of one segment: what a message to one
	// reaches through several segments is not for the model to say.
	topologies [][]*slimcppb.Segment
	topology   []*slimcppb.Segment // The last one that was drawn; a remedy may have replaced it.
	shared     bool
	meshed     bool // by a remedy
	stalled    bool // the log
	unswept    bool // no sweep finds what nodes do not report
	keptSilent int  // nodes that stay stalled during the first judgement
	steps      []string
	story      []string // the steps and the remarks, with their times
	judging    bool
	missed     bool               // The present step has had no effect.
	rule       *slimcppb.NameRule // of the service; nil: none
	// mends end the faults that last until the world rests, and that the control plane cannot end.
	mends    []func()
	siblings siblingWatch
	traffic  traffic
	// explained has the answers of "explain" in the state of index explainedAt, by name and caller.
	explained   map[[2]string]*slimcppb.Explanation
	explainedAt uint64
}

type member struct {
	node     *dataplane.Node
	running  bool
	stalled  bool
	silent   bool // The stall has taken effect.
	deaf     bool // loses claims
	mute     bool // drops acknowledgements
	refusing bool
	local    bool            // its applications live in its process
	names    map[string]bool // that steps have announced
	remedied bool            // It has an instance of the service that a remedy has started.
	port     int
	isolated bool // from the control plane
	cut      bool // The model has cut a stream of this process, so it may have given up.
}

// modelSchema lets every third round begin before finalize-upgrade.
func modelSchema(seed uint64) uint32 {
	if seed%3 == 0 {
		return fsm.FlowSchema
	}
	return fsm.SchemaVersion
}

func (m *model) populate(common ...func(*dataplane.NodeOptions)) {
	m.siblings.cut = map[[2]string]bool{}
	sidecars := m.random.IntN(3) // for no node, for half of them, or for all
	for g := range modelGroups {
		for i := range modelMembers {
			changes := slices.Clone(common)
			if m.random.IntN(2) < sidecars {
				changes = append(changes, world.WithSidecar)
			}
			if i == 2 && g == 1 {
				changes = append(changes, world.NoExternal)
			}
			if g == 4 { // The dials to this group have no bound.
				changes = append(changes, withTLS)
			}
			local := g == 3
			if local {
				changes = append(changes, func(o *dataplane.NodeOptions) { o.LocalApplications = true })
			}
			if g == 2 {
				changes = append(changes, withStaticPeers)
			}
			if g == 1 {
				changes = append(changes, func(o *dataplane.NodeOptions) { o.NoPeerKeepalive = true })
			}
			node := m.w.AddNode(fmt.Sprintf("g%d", g+1), fmt.Sprintf("n%d", i+1), changes...)
			node.Announce(callerName(node))
			if m.w.HasSidecar(node) {
				m.note("%s has a sidecar", node.ID())
			}
			m.members = append(m.members, &member{node: node, local: local, names: map[string]bool{}})
		}
	}
	m.tap(nil)
}

func (m *model) chooseTopologies() {
	if m.shared = m.random.IntN(2) == 0; m.shared {
		m.topologies = [][]*slimcppb.Segment{
			{world.Segment("mesh", "*~*")},
			{world.Segment("star", "g1~*")},
			{world.Segment("chain", "g1~g2", "g2~g3", "g3~g4", "g4~g5")},
			{world.Segment("pairs", "g1~g2", "g3~g4")},
		}
	} else {
		m.topologies = [][]*slimcppb.Segment{
			{world.Segment("left", "g1~g2", "g2~g3"), world.Segment("right", "g3~g4", "g4~g5", "g3~g5")},
			{world.Segment("spoke-$group", "$group~g1")},
			{world.Segment("one", "g1~*"), world.Segment("two", "g2~*")},
			twoHubs(),
			{},
		}
	}
	for _, member := range m.members {
		for _, text := range slices.Sorted(maps.Keys(member.names)) {
			if !m.shared && strings.HasPrefix(text, "shared") {
				m.withdraw(member, text)
			}
		}
	}
	for i := 0; i < modelRooms && !m.shared; i++ {
		m.closeRoom(&m.traffic.rooms[i])
	}
	m.changeTopology()
}

// twoHubs gives each of three tenants a segment of its own with both hubs.
func twoHubs() (segments []*slimcppb.Segment) {
	for _, tenant := range []string{"g3", "g4", "g5"} {
		segments = append(segments, world.Segment(tenant, tenant+"~g1", tenant+"~g2"))
	}
	return segments
}

// event is one kind of what may happen. do returns false if the earlier steps rule it out.
type event struct {
	kind   string
	weight int
	do     func(m *model) bool
}

var events = []event{
	{"join", 12, (*model).join},
	{"crash", 5, (*model).crash},
	{"deregister", 4, (*model).deregister},
	{"reconnect", 12, (*model).reconnect},
	{"break a link", 20, (*model).breakLink}, // About half of the links that are drawn are down already.
	{"announce", 18, (*model).announce},
	{"withdraw", 12, (*model).withdrawOne},
	{"topology", 4, func(m *model) bool { m.changeTopology(); return true }},
	{"endpoint", 4, (*model).changeEndpoint},
	{"stall", 5, (*model).stall},
	{"lose claims", 5, (*model).loseClaims},
	{"drop acknowledgements", 4, (*model).dropAcks},
	{"refuse links", 4, (*model).refuse},
	{"log stall", 3, (*model).stallLog},
	{"outcome unknown", 4, (*model).forgetOutcome},
	{"leader", 3, (*model).changeLeader},
	{"restart", 3, (*model).restart},
	{"cut siblings", 3, (*model).cutSiblings},
}

func (m *model) step() {
	total := 0
	for _, e := range m.events {
		total += e.weight
	}
	for {
		at := m.random.IntN(total)
		for _, e := range m.events {
			if at -= e.weight; at < 0 {
				if m.missed = false; e.do(m) {
					if m.counts != nil && !m.missed {
						m.counts[e.kind]++
					}
					m.pause()
					return
				}
				break
			}
		}
	}
}

// pause lets some time pass: often none, sometimes enough for a grace to end.
func (m *model) pause() {
	switch m.random.IntN(20) {
	case 0:
		m.pass(time.Duration(m.random.IntN(40_000)) * time.Millisecond)
	case 1, 2, 3, 4:
		m.pass(time.Duration(m.random.IntN(3000)) * time.Millisecond)
	case 5, 6, 7, 8, 9, 10:
		m.pass(time.Duration(m.random.IntN(50)) * time.Millisecond)
	}
}

// pick draws a member that the condition holds for.
func (m *model) pick(condition func(*member) bool) (*member, bool) {
	var candidates []*member
	for _, member := range m.members {
		if condition(member) {
			candidates = append(candidates, member)
		}
	}
	if len(candidates) == 0 {
		return nil, false
	}
	return candidates[m.random.IntN(len(candidates))], true
}

func isRunning(member *member) bool { return member.running }

func isStopped(member *member) bool { return !member.running }

func (m *model) join() bool {
	member, ok := m.pick(isStopped)
	if !ok {
		return false
	}
	m.note("join %s", member.node.ID())
	m.w.Start(member.node)
	member.running, member.cut = true, false
	return true
}

func (m *model) crash() bool {
	member, ok := m.pick(isRunning)
	if !ok {
		return false
	}
	m.note("crash %s", member.node.ID())
	member.node.Kill()
	member.running = false
	return true
}

func (m *model) deregister() bool {
	member, ok := m.pick(func(member *member) bool { return member.running && !member.stalled && !member.isolated })
	if !ok || m.stalled {
		return false
	}
	m.note("deregister %s", member.node.ID())
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	// A node without a stream cannot say goodbye; it ends all the same.
	if err := member.node.Deregister(ctx); err != nil {
		m.remark("%v", err)
	}
	member.running = false
	return true
}

func (m *model) reconnect() bool {
	member, ok := m.pick(isRunning)
	if !ok {
		return false
	}
	m.note("reconnect %s", member.node.ID())
	member.cut = true
	m.w.CloseStream(member.node)
	return true
}

func (m *model) breakLink() bool {
	return m.spoilLink("break", func(link dataplane.Link) bool { return m.w.Network.Break(link.ID) })
}

// spoilLink draws a pair of groups that should be linked, and spoils the connections that it has.
// spoil reports whether it has done anything.
func (m *model) spoilLink(what string, spoil func(dataplane.Link) bool) bool {
	pairs := m.w.LinkedPairs(m.topology)
	if len(pairs) == 0 {
		return false
	}
	pair := pairs[m.random.IntN(len(pairs))]
	m.note("%s the link of %s and %s", what, pair[0], pair[1])
	spoiled := false
	for _, link := range m.w.Network.Links() {
		a, b := m.w.Network.Node(link.Source).Group(), m.w.Network.Node(link.Dest).Group()
		if pair == [2]string{min(a, b), max(a, b)} && spoil(link) {
			m.remark("that is %v", link)
			spoiled = true
		}
	}
	if !spoiled {
		m.miss("there is no such connection")
	}
	return true
}

// instancePrefix begins the texts of the instances of one service.
const instancePrefix = "instance-"

func modelName(text string) *dataplanepb.Name {
	name := world.Name(text)
	if !strings.HasPrefix(text, instancePrefix) {
		return name
	}
	id := name.GetName().GetNameId()
	return dataplane.NewName("org", "ns", "service", id.GetId_0(), id.GetId_1())
}

func (m *model) announce() bool {
	member := m.members[m.random.IntN(len(m.members))]
	text := fmt.Sprintf("%s-%d", member.node.ID(), m.random.IntN(4))
	switch m.random.IntN(4) {
	case 0:
		text = "group-" + member.node.Group()
	case 1:
		// A node does not report an application in its process whose name it routes already.
		if m.shared && (!m.unswept || !member.local) {
			text = fmt.Sprintf("shared-%d", m.random.IntN(2))
		}
	case 2:
		text = instancePrefix + text
	}
	if member.names[text] {
		return false
	}
	m.note("announce %s at %s", text, member.node.ID())
	member.names[text] = true
	member.node.Announce(modelName(text))
	return true
}

func (m *model) withdrawOne() bool {
	member, ok := m.pick(func(member *member) bool { return len(member.names) > 0 })
	if !ok {
		return false
	}
	names := slices.Sorted(maps.Keys(member.names))
	m.withdraw(member, names[m.random.IntN(len(names))])
	return true
}

func (m *model) withdraw(member *member, text string) {
	m.note("withdraw %s at %s", text, member.node.ID())
	delete(member.names, text)
	member.node.Withdraw(modelName(text))
}

func (m *model) changeTopology() {
	m.topology = m.topologies[m.random.IntN(len(m.topologies))]
	m.note("topology %v", m.topology)
	m.w.SetTopology(m.topology...)
	m.meshed = false
	for _, member := range m.members { // The remedy was for the former topology.
		m.setRemedied(member, false)
	}
}

// changeEndpoint restarts a node's process with another address.
func (m *model) changeEndpoint() bool {
	member, ok := m.pick(isRunning)
	if !ok {
		return false
	}
	m.note("endpoint of %s", member.node.ID())
	member.node.Kill()
	member.port++
	external := member.node.ExternalEndpoint()
	if external != "" {
		external = fmt.Sprintf("%s.example:%d", strings.ReplaceAll(member.node.ID(), "/", "."), member.port)
	}
	if err := member.node.SetEndpoints(fmt.Sprintf("%s.internal:%d", strings.ReplaceAll(member.node.ID(), "/", "."), member.port), external); err != nil {
		m.t.Fatal(err)
	}
	m.w.Start(member.node)
	return true
}

func (m *model) stall() bool {
	member, ok := m.pick(func(member *member) bool { return member.running || member.stalled })
	if !ok {
		return false
	}
	member.stalled = !member.stalled
	m.note("stall %s %v", member.node.ID(), member.stalled)
	member.silent = member.stalled && member.node.Phase() == dataplane.Registered
	if member.silent != member.stalled {
		m.miss("the node is not registered")
	}
	member.node.Stall(member.silent)
	return true
}

func (m *model) loseClaims() bool {
	member := m.members[m.random.IntN(len(m.members))]
	member.deaf = !member.deaf
	m.note("lose claims %s %v", member.node.ID(), member.deaf)
	member.node.LoseClaims(member.deaf)
	return true
}

func (m *model) dropAcks() bool {
	member := m.members[m.random.IntN(len(m.members))]
	member.mute = !member.mute
	m.note("drop acknowledgements %s %v", member.node.ID(), member.mute)
	member.node.DropAcks(member.mute)
	return true
}

func (m *model) forgetOutcome() bool {
	count := 1 + m.random.IntN(3)
	m.note("outcome of %d proposals unknown", count)
	m.w.Replica().Forget(count)
	return true
}

func (m *model) refuse() bool {
	member := m.members[m.random.IntN(len(m.members))]
	member.refusing = !member.refusing
	member.node.RefuseConnections(member.refusing)
	m.note("refuse links %s %v", member.node.ID(), member.refusing)
	return true
}

func (m *model) stallLog() bool {
	m.stalled = !m.stalled
	m.note("log stall %v", m.stalled)
	m.w.Replica().Stall(m.stalled)
	return true
}

func (m *model) changeLeader() bool {
	m.note("leader")
	m.w.Resign()
	m.pass(time.Duration(m.random.IntN(3000)) * time.Millisecond)
	m.w.Lead()
	return true
}

func (m *model) restart() bool {
	m.note("restart")
	m.stalled = false
	m.w.Replica().Stall(false)
	if m.random.IntN(2) == 0 {
		m.w.Restart()
	} else {
		m.w.Crash()
	}
	return true
}

// rest ends every fault and lets the world settle.
func (m *model) rest() {
	m.note("rest")
	m.stalled = false
	m.w.Replica().Stall(false)
	m.w.Replica().Forget(0)
	staysSilent := m.random.IntN(4) == 0
	for _, member := range m.members {
		if member.silent && member.running && staysSilent { // It stays silent for the first judgement, as in a dial without a bound.
			m.keptSilent++
			m.mends = append(m.mends, func() {
				m.note("stall %s false", member.node.ID())
				member.node.Stall(false)
				m.keptSilent--
			})
		} else {
			member.node.Stall(false)
		}
		member.stalled, member.silent, member.deaf, member.mute, member.refusing = false, false, false, false, false
		member.node.LoseClaims(false)
		member.node.DropAcks(false)
		member.node.RefuseConnections(false)
	}
	m.judge(sweptDeadline)
	m.w.Settle()
	m.note("at rest")
}
