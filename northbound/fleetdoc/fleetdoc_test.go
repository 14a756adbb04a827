package fleetdoc

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const secretText = "nobody may see this secret, number "

var (
	tokenGroups = []string{"a", "hub", "2021", "true", "null", "~", "<<", "keep", "off", "1e3", "2021-01-02", "${x}", "$${x}", "${", "#", "é", "'", `"\`, "[a]", "&a", "-"}
	ruleGroups  = append([]string{"a: b", "a #b", "${env:HOME}"}, tokenGroups...)
	anyNames    = append([]string{"*", "$group", "default", "", " a ", "a\nb: c", "\x1b[2J", "\u2028\u0085\u202e\ufeff"}, ruleGroups...)
	templates   = []string{
		"- name: a\n  links: []\n", "- name: \"${env:HOME}\"\n\n  links: [] # $${", "  - name: a\n\n\n", "\n[]", "[] \n", "# é\t\r\n[]", "---\n[]\n...\n",
	}
)

// generator makes the fleet configurations that a file can give.
type generator struct{ *rand.Rand }

func pick[T any](g generator, from []T) T { return from[g.IntN(len(from))] }
func (g generator) maybe() bool           { return g.IntN(2) == 0 }

func (g generator) some(from []string) (names []string) {
	for _, i := range g.Perm(len(from))[:g.IntN(4)] {
		names = append(names, from[i])
	}
	return names
}

func (g generator) ms() uint64 {
	return g.Uint64N(100) * pick(g, []uint64{0, 1, 1000, 60_000, 3_600_000})
}

func (g generator) fleet() *slimcppb.FleetConfig {
	f := &slimcppb.FleetConfig{
		Topology: g.topology(), RegistrationAuth: pick(g, []string{fsm.NoAuth, fsm.SharedSecret, fsm.SPIREAuth}), Names: g.names(),
		Graces: &slimcppb.Graces{FailoverMs: g.ms(), DepartureMs: g.ms(), ReplicaMs: g.ms(), DetachedMs: g.ms(), TombstoneMs: g.ms(), NodeRetentionMs: g.ms()},
	}
	if g.maybe() {
		f.Graces.HoldMs = new(pick(g, []uint64{0, 1500, 3_600_000}))
	}
	if f.RegistrationAuth == fsm.SharedSecret {
		for _, group := range slices.Sorted(slices.Values(append(g.some(tokenGroups), "z"))) {
			f.Secrets = append(f.Secrets, &slimcppb.GroupSecret{Group: group, Secret: fmt.Append(nil, secretText, g.IntN(2)), KeyId: pick(g, []string{"", secretText})})
			if g.maybe() {
				f.Secrets[len(f.Secrets)-1].Old = &slimcppb.GroupSecret{Group: group, Secret: []byte(secretText)}
			}
		}
	}
	if limit := func() uint32 { return 2 * g.Uint32N(3) }; g.maybe() {
		f.Limits = &slimcppb.Limits{Groups: 1 + limit(), Links: limit(), SessionsPerGroup: limit(), SessionsPerNode: limit(), NamesPerNode: limit(), NamesPerGroup: limit()}
	}
	if g.maybe() {
		f.Guard = &slimcppb.Guard{Trusted: append(g.some(ruleGroups), "z"), Report: g.maybe()}
		if !f.Guard.Report {
			f.Names = &slimcppb.NameRules{Rules: []*slimcppb.NameRule{{Match: "*/*/*"}}}
		}
	}
	for _, service := range slices.Sorted(slices.Values(g.some([]string{"a/b/c", "a/b/d", "x/2021/z"}))) {
		f.RequiredServices = append(f.RequiredServices, &slimcppb.RequiredService{Service: service, MinInstances: 1 + g.Uint32N(3)})
	}
	c := g.connection()
	for _, group := range slices.Sorted(slices.Values(g.some(ruleGroups))) {
		if settings := g.connection(); proto.Size(settings) > 0 {
			f.GroupConnections = append(f.GroupConnections, &slimcppb.GroupConnection{Group: group, Settings: settings})
		}
	}
	if proto.Size(c) > 0 {
		f.EnforcedConnection = c
	}
	return f
}

func (g generator) connection() *slimcppb.EnforcedConnection {
	optional := func() *uint32 { return pick(g, []*uint32{nil, new(uint32(0)), new(g.Uint32())}) }
	c := &slimcppb.EnforcedConnection{TimeoutMs: optional(), BackoffMs: optional(), NoKeepalive: g.maybe(), NoTestDials: g.maybe()}
	if !c.NoKeepalive && g.maybe() {
		c.Keepalive = &slimcppb.Keepalive{TcpKeepaliveMs: g.ms(), Http2KeepaliveMs: g.ms(), TimeoutMs: g.ms(), KeepAliveWhileIdle: g.maybe()}
	}
	return c
}

func (g generator) topology() *slimcppb.Topology {
	if g.IntN(4) == 0 {
		return &slimcppb.Topology{SegmentsTemplate: pick(g, templates)}
	}
	t := &slimcppb.Topology{}
	for range g.IntN(3) {
		segment := &slimcppb.Segment{Name: pick(g, []string{"default", pick(g, anyNames)})}
		for range g.IntN(4) {
			segment.Links = append(segment.Links, &slimcppb.Adjacency{Group: pick(g, anyNames), Neighbors: g.some(anyNames)})
		}
		t.Segments = append(t.Segments, segment)
	}
	return t
}

func (g generator) names() *slimcppb.NameRules {
	list := func() *slimcppb.GroupList {
		return pick(g, []*slimcppb.GroupList{nil, {}, {Groups: []string{"*"}}, {Groups: g.some(ruleGroups)}})
	}
	names := &slimcppb.NameRules{Report: g.maybe()}
	for _, match := range g.some([]string{"a/b/c", "a/b/*", "2021/*/*", "*/*/*", "${x}/b/*", "$group/x/*"}) {
		names.Rules = append(names.Rules, &slimcppb.NameRule{Match: match, Announce: list(), Export: list(), Nearest: g.maybe()})
	}
	if len(names.Rules) == 0 {
		return nil
	}
	return names
}

// eachField visits the fields that are set in a message and below it.
func eachField(m protoreflect.Message, visit func(protoreflect.Message, protoreflect.FieldDescriptor)) {
	for i := range m.Descriptor().Fields().Len() {
		field := m.Descriptor().Fields().Get(i)
		switch visit(m, field); {
		case field.Message() == nil || !m.Has(field):
		case field.IsList():
			for j := range m.Get(field).List().Len() {
				eachField(m.Get(field).List().Get(j).Message(), visit)
			}
		default:
			eachField(m.Get(field).Message(), visit)
		}
	}
}

func parse(t *testing.T, text string) *slimcppb.FleetConfig {
	t.Helper()
	settings, err := config.Parse("x.yaml", []byte(text))
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	return settings.Fleet()
}

func TestFileGivesTheSameFleetConfiguration(t *testing.T) {
	g, used := generator{rand.New(rand.NewPCG(1, 2))}, map[protoreflect.FullName]bool{}
	for range 1000 {
		fleet := g.fleet()
		text := renderFile(&slimcppb.GetFleetConfigResponse{Config: fleet, CommandSegments: g.topology().GetSegments(), CommandSecrets: g.some(anyNames)})
		read := parse(t, text)
		if !proto.Equal(read, WithSecretsMasked(fleet)) {
			t.Fatalf("%v\nis written as\n%s\nand read as %v", fleet, text, read)
		}
		if strings.Contains(text, secretText) || strings.ContainsFunc(text, func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }) {
			t.Fatalf("a secret or a control character is in %q", text)
		}
		for _, each := range []*slimcppb.FleetConfig{fleet, read} {
			eachField(each.ProtoReflect(), func(m protoreflect.Message, field protoreflect.FieldDescriptor) {
				used[field.FullName()] = used[field.FullName()] || m.Has(field)
			})
		}
	}
	for field, set := range used {
		isOfNoFile := field == "slimcp.v1.GroupSecret.until_unix_nanos" || field == "slimcp.v1.GroupSecret.digest"
		if !set && !isOfNoFile {
			t.Errorf("no fleet configuration had %s: add it to the generator and to keysOf", field)
		}
	}
}

func TestEveryFieldThatDiffersIsAKey(t *testing.T) {
	g := generator{rand.New(rand.NewPCG(3, 4))}
	for range 100 {
		before := g.fleet()
		after := proto.CloneOf(before)
		eachField(after.ProtoReflect(), func(m protoreflect.Message, field protoreflect.FieldDescriptor) {
			if !m.Has(field) || field.Name() == "topology" { // An empty one is as good as none.
				return
			}
			kept := proto.Clone(m.Interface()).ProtoReflect().Get(field)
			m.Clear(field)
			changes := Compare(before, after)
			if summary := Summary(changes); Equal(before, after) || len(changes) == 0 || strings.Contains(fmt.Sprint(changes), secretText) || len(summary) > 1900 {
				t.Fatalf("without %s in %v: %v", field.FullName(), before, changes)
			}
			m.Set(field, kept)
		})
		if changes := Compare(before, after); len(changes) > 0 || !Equal(before, after) {
			t.Fatalf("%v differs from itself: %v", before, changes)
		}
	}
}

func TestKeysAreThoseOfTheDocument(t *testing.T) {
	written := map[string]bool{"topology.links": true} // The generator may give each topology several segments.
	for seed := range uint64(200) {
		for _, section := range fileSections(generator{rand.New(rand.NewPCG(seed, 0))}.fleet()) {
			for _, k := range section.children {
				written[section.name+"."+k.name] = true
			}
		}
	}
	if got, want := slices.Sorted(slices.Values(Keys())), slices.Sorted(maps.Keys(written)); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestCompare(t *testing.T) {
	const a, b = "{group: a, neighbors: [x]}", "{group: b, neighbors: [x]}"
	for _, c := range [][3]string{
		{"topology: {links: [" + b + "]}", "topology: {links: [" + a + "," + b + "]}", "topology.links[a].neighbors: (not set) -> [x]"},
		{"topology: {links: [" + b + "," + a + "]}", "topology: {links: [" + a + "," + b + "]}", "topology.links[a].neighbors: (after topology.links[b].neighbors) -> (before it)"},
		{"names: {rules: [{match: a/b/c, export: [x]}]}", "names: {rules: [{match: a/b/c, export: []}]}", "names.rules[a/b/c].export: [x] -> []"},
		{"sessions: {replica_grace: 1500ms}", "", "sessions.replica_grace: 1500ms -> 5s"},
	} {
		head, lines := CutSummary("secrets=0" + Summary(Compare(parse(t, c[0]), parse(t, c[1]))))
		if head != "secrets=0" || !slices.Equal(lines, c[2:]) {
			t.Errorf("from %s to %s: %s %q", c[0], c[1], head, lines)
		}
	}
}

func TestGroupsOfRulesThatNoNodeHasAreNamed(t *testing.T) {
	wanted := parse(t, "names: {rules: [{match: $group/*/*, announce: [$group, a], export: [b]}, {match: x/*/*, export: ['*']}]}")
	if got := Warnings(fsm.New().View(), wanted, nil); !slices.Equal(got, []string{`no node has group "a"`, `no node has group "b"`}) {
		t.Errorf("the warnings are %q", got)
	}
}

func TestGroupWithSettingsThatNoNodeHasIsNamed(t *testing.T) {
	wanted := parse(t, "enforce_node_connection: {groups: {a: {keepalive: off}}}")
	if got := Warnings(fsm.New().View(), wanted, nil); !slices.Equal(got, []string{`no node has group "a"`}) {
		t.Errorf("the warnings are %q", got)
	}
}

func TestSummaryIsBounded(t *testing.T) {
	long := strings.Repeat("é", 500)
	summary := Summary(slices.Repeat([]*slimcppb.KeyChange{{Key: long, OldValue: long, NewValue: long}}, 1000))
	if _, lines := CutSummary(summary); len(summary) > 1900 || lines[len(lines)-1] != fmt.Sprintf("and %d more", 1001-len(lines)) {
		t.Errorf("%d bytes: %s", len(summary), summary)
	}
}

func TestReferenceIsNoMarker(t *testing.T) {
	t.Setenv("SECRET", config.Keep)
	if _, err := config.Parse("x.yaml", []byte(`topology: {registration_auth: {type: shared_secret, secrets: {a: "${env:SECRET}"}}}`)); err == nil {
		t.Error("the variable's value counts as the marker")
	}
}

func TestSecondHubThatHasNotJoinedIsNotTakenForTheFirst(t *testing.T) {
	store, session := fsm.New(), &slimcppb.SessionName{ReplicaId: "cp-1", BootId: "boot", Counter: 1}
	for i, command := range []*slimcppb.Command{
		{Payload: &slimcppb.Command_InitCluster{InitCluster: &slimcppb.InitCluster{ClusterId: "c", ActiveSchema: 1}}},
		{Payload: &slimcppb.Command_LeaderStarted{LeaderStarted: &slimcppb.LeaderStarted{Term: 2, ReplicaId: "cp-1", BootId: "boot"}}},
		{Payload: &slimcppb.Command_RegisterNode{RegisterNode: &slimcppb.RegisterNode{Session: session, Group: "hub-a", Node: "n"}}},
	} {
		command.Schema, command.Generation, command.TimeUnixNanos = 1, 1, 1
		if err := store.Apply(uint64(i+1), 2, &slimcppb.Entry{Commands: []*slimcppb.Command{command}})[0].Err; err != nil {
			t.Fatal(err)
		}
	}
	for link, want := range map[string]string{
		"{group: hub-a, neighbors: [hub-b]}": `no node has group "hub-b"`,
		"{group: hub-a, neighbors: [hbu-a]}": `no node has group "hbu-a"; did you mean hub-a?`,
		"{group: hub-b, neighbors: ['*']}":   `no node has group "hub-b"; did you mean hub-a?`,
	} {
		if got := Warnings(store.View(), parse(t, "topology: {links: ["+link+"]}"), nil); !slices.Equal(got, []string{want}) {
			t.Errorf("the warnings for %s are %q", link, got)
		}
	}
}
