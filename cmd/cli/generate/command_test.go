package generate_test

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/test/rig/clitest"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// run runs a command line in the whole tree of slim-cp, since other commands check what this one writes.
func run(t *testing.T, arguments ...string) clitest.Outcome {
	t.Helper()
	root := &cobra.Command{Use: "slim-cp"}
	root.AddCommand(cli.NewCommands(cli.Options{})...)
	return clitest.Run(t, cli.Execute, root, "", arguments...)
}

func generateLine(t *testing.T, arguments string) clitest.Outcome {
	t.Helper()
	return run(t, strings.Fields("config generate "+arguments)...)
}

func TestGenerateSaysWhatItDoes(t *testing.T) {
	clitest.Isolate(t)
	for _, step := range []struct {
		arguments, begins string
		says              []string
	}{
		{"cp-1 cp-2 cp-3 --admin admin,alice", "Wrote the files of a new cluster of 3 replica(s)", []string{"git is no backup", "group invite hub > hub.invitation"}},
		{"", "This is the existing cluster", []string{"No file has changed."}},
		{"--renew", "This is the existing cluster", []string{"Renewed 8 of 8 certificate(s).", "administrator's: admin, alice, and any other", "As root on cp-1, cp-2, cp-3:", "systemctl reload"}},
		{"--reader bob", "This is the existing cluster", []string{
			"- admin: admin, alice\n- reader: bob\n- Root and the group slim-cp on a replica's machine have the role admin.\n- Nobody else.", "As root on cp-1, cp-2, cp-3:", "Give bob the folder operators/bob, with which",
		}},
		{"--remove alice", "This is the existing cluster", []string{"- admin: admin\n- reader: bob\n", "systemctl reload"}},
		{"cp-4 --remove cp-3", "Added cp-4 to the existing cluster", []string{"3 replica(s): cp-1, cp-2, cp-4.", "data directory", "cluster remove cp-3\n  slim-cp cluster status --wait --expect-replicas 3\n\nTo invite a site:\n  slim-cp group invite NAME > NAME.invitation\n\nGive bob"}},
	} {
		got := generateLine(t, step.arguments)
		clitest.WantOutcome(t, got, exit.Done, step.says...)
		if !strings.HasPrefix(got.Stdout, step.begins) || got.Stderr != "" {
			t.Errorf("%q prints:\n%s%s", step.arguments, got.Stdout, got.Stderr)
		}
		if strings.Contains(got.Stdout, "export SLIM_CP_CONTEXT=bob") {
			t.Errorf("%q leaves a reader's context for the later steps:\n%s", step.arguments, got.Stdout)
		}
	}
	clitest.WriteFile(t, "slim-cluster/all-replicas.yaml", "cluster: {snapshots: {retain: 72}}")
	clitest.WantOutcome(t, generateLine(t, ""), exit.Done, "cp-1, cp-2, cp-4, one at a time", "systemctl restart")

	clitest.WriteFile(t, "slim-cluster/all-replicas.yaml", `northbound: [{endpoint: "0.0.0.0:50061", tls: {insecure: true}}]`)
	clitest.WantOutcome(t, generateLine(t, "--renew"), exit.Done, "- reader: bob\n", "The listener 0.0.0.0:50061 has its own rules")

	var document struct {
		New   bool `json:"new_cluster"`
		Roles map[string][]string
	}
	if err := json.Unmarshal([]byte(generateLine(t, "-o json").Stdout), &document); err != nil || fmt.Sprint(document) != "{false map[admin:[admin] reader:[bob]]}" {
		t.Errorf("%v: %v", document, err)
	}
}

func TestGenerateRestartsAReplicaThatHasMoved(t *testing.T) {
	clitest.Isolate(t)
	if first := generateLine(t, "cp-1.example.org cp-2.example.org cp-3.example.org"); strings.Contains(first.Stdout, "restart") {
		t.Errorf("a new cluster is restarted:\n%s", first.Stdout)
	}
	clitest.WantOutcome(t, generateLine(t, "cp-2.example.net --remove cp-2"), exit.Done, "systemctl enable --now slim-cp\n  systemctl restart slim-cp\n")
}

func TestGenerateSaysHowPodsGetTheirFiles(t *testing.T) {
	clitest.Isolate(t)
	for _, arguments := range []string{"--kubernetes", "--kubernetes --image slim-cp cp-1", "cp-1 --image slim-cp", "--kubernetes --image slim-cp --replicas 0"} {
		clitest.WantOutcome(t, generateLine(t, arguments), exit.Usage, "--")
	}
	const upgrade = "--namespace control -f secret.yaml\n  helm upgrade --install slim-cp CHART --namespace control --wait --values values.yaml --values own-values.yaml\n"
	for _, step := range []struct {
		arguments string
		says      []string
	}{
		{"--kubernetes --image slim-cp:1 --namespace control", []string{
			"CHART is the file slim-cp-VERSION.tgz", "create namespace control", "port-forward --namespace control",
			"--image slim-cp:1 --via 127.0.0.1:50052 --dir sites/hub --external-endpoint slim-links.slim-hub.svc:443",
		}},
		{"--replicas 5", []string{"Added slim-control-3, slim-control-4 to", "--expect-replicas 5"}},
		{"--replicas 3", []string{
			"cluster remove slim-control-4\n", "cluster remove slim-control-3\n\nCHART", "delete pvc data-slim-control-3",
			"cluster status --wait --expect-replicas 3", // The port-forward has only just started.
		}},
		{"--reader bob", []string{"- reader: bob", "Give bob the folder"}},
		{"--address cp.example.org --hubs hub,hub-b", []string{"--dir sites/hub-b --external-endpoint HOST:443"}},
	} {
		clitest.WantOutcome(t, generateLine(t, step.arguments), exit.Done, append(step.says, upgrade)...)
	}
}

func TestGenerateForwardsThePortsThatItsStepsUse(t *testing.T) {
	clitest.Isolate(t)
	clitest.WantOutcome(t, generateLine(t, "--kubernetes --image slim-cp:1"), exit.Done, "statefulset/slim-control 50051 50052 50054 ", "--via 127.0.0.1:50052 ")
}

func TestGenerateSaysHowHubsJoin(t *testing.T) {
	clitest.Isolate(t)
	for _, arguments := range []string{"cp-1 --hubs=", "cp-1 --hubs hub-a, hub-b", "cp-1 --hubs hub-a,hub-a", "cp-1 hubs hub-a"} {
		clitest.WantOutcome(t, generateLine(t, arguments), exit.Usage, "hub")
	}
	const apply, inviteSite = "slim-cp topology apply fleet.yaml", "slim-cp group invite NAME > NAME.invitation"
	joining := func(hubs ...string) []string {
		invitations := xslices.Map(hubs, func(hub string) string { return fmt.Sprintf("slim-cp group invite %s > %[1]s.invitation", hub) })
		joins := xslices.Map(hubs, func(hub string) string {
			return "sudo slim-cp group join " + hub + ".invitation --dir /etc/slim --external-endpoint HOST:46359"
		})
		return slices.Concat([]string{apply}, invitations, joins)
	}
	for _, step := range []struct {
		arguments string
		want      []string
	}{
		{"cp-1 cp-2 cp-3 --hubs hub-a,hub-b", joining("hub-a", "hub-b")},
		{"cp-1 cp-2 cp-3 --hubs hub-a,hub-b", []string{inviteSite}},
		{"--hubs hub-a,hub-b --hubs hub-c", joining("hub-c")},
		{"--hubs hub-b,hub-c", []string{apply, inviteSite}},
		{"cp-1 --dir other", joining("hub")},
	} {
		got := generateLine(t, step.arguments)
		if commands := regexp.MustCompile(`(sudo )?slim-cp (topology|group) .*`).FindAllString(got.Stdout, -1); !slices.Equal(commands, step.want) {
			t.Errorf("%q prints %q, want %q\n%s", step.arguments, commands, step.want, got.Stderr)
		}
	}
}

func TestGenerateWarnsOfALostKeyOnlyIfItMadeOne(t *testing.T) {
	clitest.Isolate(t)
	const warning = "Never copy them over"
	clitest.WantOutcome(t, generateLine(t, "cp-1 --dir lost"), exit.Done, warning)
	key, err := os.ReadFile("lost/key-1")
	if err != nil {
		t.Fatal(err)
	}
	clitest.WriteFile(t, "key-1", string(key))
	got := generateLine(t, "cp-1 --dir .")
	clitest.WantOutcome(t, got, exit.Done, "docs/rotate.md#replace-a-lost-generated-directory")
	if strings.Contains(got.Stdout, warning) {
		t.Errorf("with the cluster's own key:\n%s", got.Stdout)
	}
}

func TestHostNamedLikeAFlag(t *testing.T) {
	clitest.Isolate(t)
	for _, arguments := range []string{"renew", "Renew", "cp-1 remove cp-3", "cp-1 operator alice", "cp-1 reader bob", "cp-1 dir a", "cp-1 output json", "help"} {
		clitest.WantOutcome(t, generateLine(t, arguments), exit.Usage, "named like a flag")
	}
	if _, err := os.Stat("slim-cluster"); err == nil {
		t.Error("a refused run has made the directory")
	}
	clitest.WantOutcome(t, generateLine(t, "renew. reader.example.org"), exit.Done, "replicas/renew/", "replicas/reader/")
}

func TestGeneratedFilesPassTheirCheck(t *testing.T) {
	clitest.Isolate(t)
	check := func(file string) clitest.Outcome { return run(t, "config", "check", "--strict", file) }
	for _, arguments := range []string{"cp-1 cp-2 cp-3", "--reader bob"} {
		clitest.WantOutcome(t, generateLine(t, arguments), exit.Done)
		for _, file := range []string{"replicas/cp-1/slim-cp.yaml", "all-replicas.yaml", "fleet.yaml"} {
			clitest.WantOutcome(t, check("slim-cluster/"+file), exit.Done, "is valid")
		}
	}
	clitest.WriteFile(t, "slim-cluster/all-replicas.yaml", "limits: {links: many}")
	clitest.WantOutcome(t, check("slim-cluster/all-replicas.yaml"), exit.Failed, "limits.links")
	t.Chdir("slim-cluster/replicas/cp-2")
	clitest.WantOutcome(t, check("slim-cp.yaml"), exit.Done)
	clitest.WriteFile(t, "key-1", "short")
	clitest.WantOutcome(t, check("slim-cp.yaml"), exit.Failed, "encryption.keys")
}

func TestGenerateGivesEachFlagItsRole(t *testing.T) {
	clitest.Isolate(t)
	got := generateLine(t, "admin --admin alice --operator carol --reader bob") // A host may be called admin.
	clitest.WantOutcome(t, got, exit.Done)
	clitest.WantParts(t, got.Stdout, "- admin: alice\n", "- operator: carol ", "- reader: bob\n")
}

func TestGenerateLeavesAnAdministratorWhomOperatorNames(t *testing.T) {
	clitest.Isolate(t)
	clitest.WantOutcome(t, generateLine(t, "cp-1 --admin alice,carol"), exit.Done)
	got := generateLine(t, "--operator carol,dave")
	clitest.WantParts(t, got.Stdout, "- admin: alice, carol\n", "- operator: dave ")
	clitest.WantParts(t, got.Stderr, "carol is an administrator, and stays one")
}

func TestGenerateDryRunPredictsTheRunAndWritesNothing(t *testing.T) {
	clitest.Isolate(t)
	t.Chdir(t.TempDir())
	document := func(line string) (said struct {
		Changed bool
		DryRun  bool `json:"dry_run"`
		Written []string
	},
	) {
		t.Helper()
		got := generateLine(t, line+" -o json")
		if err := json.Unmarshal([]byte(got.Stdout), &said); err != nil {
			t.Fatalf("%s: %v: %+v", line, err, got)
		}
		return said
	}
	files := func() (all []string) {
		must.Succeed(t, filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
			content, _ := os.ReadFile(path) // A folder has none.
			all = append(all, path+string(content))
			return err
		}))
		return all
	}
	for _, step := range []struct {
		line    string
		changes bool
	}{{"cp-1.example cp-2.example cp-3.example", true}, {"", false}, {"--reader bob", true}, {"--reader bob", false}, {"--renew", true}} {
		before := files()
		dry := document(step.line + " --dry-run")
		clitest.WantParts(t, generateLine(t, step.line+" --dry-run").Stdout, map[bool]string{true: "Nothing was changed. Would write", false: "No file in"}[step.changes])
		if !slices.Equal(files(), before) {
			t.Fatalf("%q: the dry run has changed the directory", step.line)
		}
		done := document(step.line)
		if !dry.DryRun || done.DryRun || dry.Changed != step.changes || done.Changed != step.changes || !slices.Equal(dry.Written, done.Written) {
			t.Errorf("%q: the dry run says %+v, and the run %+v", step.line, dry, done)
		}
	}
	_, steps, _ := strings.Cut(generateLine(t, "--remove cp-3.example").Stdout, "Connect as")
	if removal := strings.Index(steps, "cluster remove cp-3"); removal < 0 || strings.Index(steps, "--wait") < removal {
		t.Errorf("the check of a smaller cluster does not follow the removal:%s", steps)
	}
}
