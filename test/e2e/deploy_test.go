//go:build e2e

package e2e_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/page"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

const initFirst = "slim-cp cluster init --server cp-1.example.org:50051"

// want runs commands on the workstation, which must print some texts.
func (s *site) want(script string, texts ...string) {
	s.t.Helper()
	if printed := s.shell(workstation, script); !containsAll(printed, texts) {
		s.t.Errorf("%s: want %q in\n%s", script, texts, printed)
	}
}

// The guide works as it is written, from nothing to a site that has its secret.
func TestDeployGuide(t *testing.T) {
	t.Parallel()
	s := installSite(t)
	s.shell("cp-1", "slim-cp config check --strict /etc/slim-cp/slim-cp.yaml")
	s.section("deploy.md", "3. Start the replicas")
	s.section("deploy.md", "4. Connect")
	s.want("slim-cp topology show", "shared_secret")
	// A command on a replica's machine finds the socket at its usual place. Only its owner and its group reach it.
	local := s.shell("cp-2", `stat -c %a /run/slim-cp /run/slim-cp/api.sock
		mount -t tmpfs tmpfs /run && ln -s /run/slim-cp /run/"slim-cp" && slim-cp cluster status && slim-cp whoami`)
	if !containsAll(local, []string{"750\n660\n", "failure tolerance: 1", "local user", "admin"}) {
		t.Errorf("on a replica's machine:\n%s", local)
	}
	if log := s.replicas["cp-2"].Text(process.Stderr); !strings.Contains(log, `api.sock admin="everybody who may open the socket"`) {
		t.Errorf("the log does not say who administers by the socket:\n%s", log)
	}
	s.want("cat fleet.yaml", page.Section(t, "deploy.md", "5. Say which groups to link")[0].Text)
	s.section("deploy.md", "5. Say which groups to link")
	s.shell(workstation, page.Section(t, "sites.md", "Add the hubs")[0].Text)
	s.want("slim-cp group join - < hub-a.invitation; slim-cp snapshot save saved", "secrets with key")
	s.section("../README.md", "Run a cluster")
	if status := s.shell(workstation, "slim-cp cluster status --wait"); strings.Contains(status, "differs") {
		t.Errorf("the replicas' files are at odds with the topology:\n%s", status)
	}
	s.want("grep -v registration_auth fleet.yaml | slim-cp topology apply - --dry-run --force", "takes no nodes until that file is changed")

	s.shell(workstation, "slim-cp config generate --operator alice")
	s.want("mv operators/alice moved; SLIM_CP_CONTEXTS_FILE=moved/contexts.yaml slim-cp whoami --context alice", "alice", "operator")
	s.want("unset ${!SLIM_CP_@}; ! slim-cp node list --server cp-1.example.org:50051 --tls.ca_file ca.pem", "certificate")
	for _, stem := range []string{"replicas/cp-1/server", "replicas/cp-1/cluster"} {
		s.want("! slim-cp node list --tls.cert_file "+stem+".pem --tls.key_file "+stem+".key", "UNAVAILABLE")
	}
	shared := s.shell("cp-1", `sed "s|path: .*/operator-ca.pem|path: $PWD/ca.pem|" /etc/slim-cp/slim-cp.yaml | slim-cp config check -`)
	if !strings.Contains(shared, "has the role admin") {
		t.Errorf("with one CA for sites and operators, config check says: %s", shared)
	}
}

func TestRebuiltMachineFormsNoSecondCluster(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.kill(siteMachines...)
	s.shell("cp-1", "rm -r /var/lib/slim-cp")
	s.service("cp-1", "start")
	s.want("! "+initFirst, "may have a cluster")
	s.service("cp-2", "start")
	s.want("! "+initFirst, "join it instead")
	s.service("cp-3", "start")
	s.awaitOutput("cluster status --server cp-1.example.org:50051", "failure tolerance: 1")
	s.want("slim-cp topology show --server cp-1.example.org:50051", "hub-a", "hub-b")
}

func TestDeployWithOwnFiles(t *testing.T) {
	t.Parallel()
	s := installSite(t)
	settings := page.Section(t, "variations.md", "Your own files")[0].Text
	for _, name := range siteMachines {
		own := strings.NewReplacer("name: cp-1", "name: "+name, `advertise: "cp-1`, `advertise: "`+name).Replace(settings)
		s.write(filepath.Join(s.root, name, "etc/slim-cp/slim-cp.yaml"), own)
		s.service(name, "start")
	}
	s.environment = definition.FindString(page.Section(t, "deploy.md", "4. Connect")[0].Text)
	form := page.Section(t, "variations.md", "Form a cluster by hand")[0].Text
	s.want(form, "has made a new cluster")
	if again := s.shell(workstation, form); strings.Contains(again, "new cluster") {
		t.Errorf("the second time:\n%s", again)
	}
	s.awaitOutput("cluster status", "failure tolerance: 1")
}

// The printed commands can be pasted, whatever the directory is called.
func TestGeneratePrintsCommands(t *testing.T) {
	t.Parallel()
	s := installSite(t)
	printed := s.shell(workstation, `slim-cp config generate 2001:db8::1 192.0.2.1 cp-3 --hubs hub-a,hub-b --dir "it's \$a dir"`)
	var script strings.Builder
	script.WriteString(`shopt -s failglob; for c in ssh scp sudo chmod systemctl slim-cp; do eval "$c() { echo \"\$*\" >&2; }"; done` + "\n")
	for line := range strings.Lines(printed) {
		if strings.HasPrefix(line, "  ") {
			script.WriteString(line)
		}
	}
	s.want(script.String()+"pwd", "/it's $a dir\n", "replicas/ip-2001-db8--1/slim-cp.yaml root@[2001:db8::1]:/etc/slim-cp/",
		"group invite hub-a\n", "group invite hub-b\n")
	s.want("slim-cp config generate cp-1 --renew --dir mistyped || echo exit $?; test ! -e mistyped", "exit 2")
}
