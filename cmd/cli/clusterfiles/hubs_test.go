package clusterfiles

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func withHubs(hubs ...string) Request { return Request{Hosts: three.Hosts, Hubs: hubs} }

// wantHubs reads the topology as "topology apply" does.
func wantHubs(t *testing.T, name string, want ...string) {
	t.Helper()
	settings, err := config.Parse(name, []byte(contents(t)[name]))
	must.Succeed(t, err)
	var got []string
	for _, link := range settings.Topology.Segments[0].Links {
		got = append(got, link.Group+">"+strings.Join(link.Neighbors, ","))
	}
	if strings.Join(got, " ") != strings.Join(want, ">* ")+">*" || len(settings.Warnings) > 0 {
		t.Errorf("%s has the links %q, want the hubs %q; warnings: %v", name, got, want, settings.Warnings)
	}
}

func TestWithoutHubsTheTopologyIsThatOfEarlierVersions(t *testing.T) {
	t.Chdir(t.TempDir())
	const want = `# Every group is linked with the group "hub". After a change, run "slim-cp topology apply fleet.yaml".
topology:
  links: [{group: hub, neighbors: ["*"]}]
  registration_auth: {type: shared_secret}
`
	if result := generate(t, three); contents(t)[TopologyFile] != want || len(result.Warnings) > 0 {
		t.Errorf("%s%s", contents(t)[TopologyFile], warningsOf(result))
	}
}

func TestHubsAreLinkedWithEveryGroup(t *testing.T) {
	for hubs, warning := range map[string]string{
		"hub-a hub-b": "", "Paris rome.eu oslo_1": "", "null 1 true 1e3 0x1F 2026-01-01": "",
		"paris": "with one hub", "CP-1 hub-b": "hub CP-1 is named like a replica",
	} {
		t.Run(hubs, func(t *testing.T) {
			t.Chdir(t.TempDir())
			names := strings.Fields(hubs)
			result := generate(t, withHubs(names...))
			wantHubs(t, TopologyFile, names...)
			wantTexts(t, warningsOf(result), warning)
			if !slices.Equal(result.NewHubs, names) || warning == "" && len(result.Warnings) > 0 {
				t.Errorf("%+v", result)
			}
			slices.Reverse(names)
			for _, again := range []Request{withHubs(names...), {}} {
				if result := generate(t, again); len(result.Written) > 0 {
					t.Errorf("%+v writes %q", again, result.Written)
				}
			}
		})
	}
}

func TestBadHubsAreRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"", "*", "$group", "a/b", "../a", "-a", " hub-b", "hub:46359", "a\nb", "hüb", strings.Repeat("a", 64)} {
		wantRefusal(t, withHubs("hub-a", name), "accepted is the name of a group")
	}
	wantRefusal(t, withHubs("hub-a", "Hub-A"), "given twice")
}

func TestHubAfterASpaceBecomesNoReplica(t *testing.T) {
	t.Chdir(t.TempDir())
	for hub, stray := range map[string]string{"hub-a": "hub-b", "hub-1": "hub-2", "paris": "rome"} {
		wantRefusal(t, Request{Hosts: []string{"cp-1", "cp-2", "cp-3", stray}, Hubs: []string{hub}}, "--hubs "+hub+","+stray)
	}
	generate(t, Request{Hosts: []string{"vm-1", "vm-2", "vm-3"}, Hubs: []string{"vm-4"}})
	wantRefusal(t, Request{Hosts: []string{"hub-b"}, Hubs: []string{"hub"}}, "--hubs hub,hub-b")
}

func TestLaterRunChangesTheHubs(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, three)
	must.Succeed(t, write(TopologyFile, []byte(strings.ReplaceAll(contents(t)[TopologyFile], "\n", "\r\n"))))
	result := generate(t, Request{Hubs: []string{"hub", "hub-b"}})
	wantHubs(t, TopologyFile, "hub", "hub-b")
	if !slices.Equal(result.NewHubs, []string{"hub-b"}) || !slices.Equal(result.Written, []string{TopologyFile}) || len(result.Warnings) > 0 {
		t.Errorf("%+v", result)
	}
	wantTexts(t, warningsOf(generate(t, withHubs("hub-a", "hub-b"))), "no longer has hub as a hub")
	wantHubs(t, TopologyFile, "hub-a", "hub-b")
}

func TestHubsLeaveAnEditedTopologyAlone(t *testing.T) {
	for name, edit := range map[string]func(generated string) string{
		"rules":     func(generated string) string { return generated + "names: {mode: report}\n" },
		"a comment": func(generated string) string { return "# ours\n" + generated },
		"a third hub": func(generated string) string {
			return strings.Replace(generated, "  registration", `    - {group: hub-x, neighbors: ["*"]}`+"\n  registration", 1)
		},
		"no hubs":   func(string) string { return "topology: {links: [{group: a, neighbors: [b]}]}\n" },
		"malformed": func(string) string { return "topology: [\n" },
		"empty":     func(string) string { return "" },
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			generate(t, withHubs("hub-a", "hub-b"))
			edited := edit(contents(t)[TopologyFile])
			must.Succeed(t, write(TopologyFile, []byte(edited)))
			result := generate(t, withHubs("hub-a", "hub-c"))
			wantTexts(t, warningsOf(result), "was edited", "fleet.yaml.new")
			wantHubs(t, TopologyFile+".new", "hub-a", "hub-c")
			if contents(t)[TopologyFile] != edited || len(result.NewHubs) > 0 {
				t.Errorf("%+v\n%s", result, contents(t)[TopologyFile])
			}
		})
	}
}

func TestEditedTopologyWithTheSameHubsNeedsNoWarning(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, withHubs("hub-a", "hub-b"))
	must.Succeed(t, write(TopologyFile, []byte(contents(t)[TopologyFile]+"names: {mode: report}\n")))
	if result := generate(t, withHubs("hub-a", "hub-b")); len(result.Written)+len(result.Warnings) > 0 {
		t.Errorf("%+v", result)
	}
}

func TestHubsDoNotReplaceALinkedTopology(t *testing.T) {
	t.Chdir(t.TempDir())
	generate(t, three)
	must.Succeed(t, os.Rename(TopologyFile, "in-git.yaml"))
	must.Succeed(t, os.Symlink("in-git.yaml", TopologyFile))
	wantTexts(t, warningsOf(generate(t, withHubs("hub", "hub-b"))), "was edited")
	wantHubs(t, "in-git.yaml", "hub")
	_, err := os.Readlink(TopologyFile)
	must.Succeed(t, err)
}
