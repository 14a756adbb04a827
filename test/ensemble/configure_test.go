package ensemble_test

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

func configureAt(dir string, flags ...string) []string {
	return append([]string{"group", "configure", "--dir", dir}, flags...)
}

// siteFiles returns the files that a site's programs read, by name.
func siteFiles(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	for _, entry := range must.Value(os.ReadDir(dir)) {
		if entry.Type().IsRegular() && !strings.HasPrefix(entry.Name(), ".") {
			files[entry.Name()] = read(t, dir, entry.Name())
		}
	}
	return files
}

func TestConfigureWritesWhatAJoinWould(t *testing.T) {
	e := formInviting(t, secretsFile(""))
	for group, flags := range map[string][]string{
		"plain": nil, "alone": {"--no-sidecar"}, "hub": {"--external-endpoint", "hub.example.org:46359"},
		"pods": {"--kubernetes", "--image", "slim-cp:1"}, "podhub": {"--kubernetes", "--image", "slim-cp:1", "--external-endpoint", "hub.example.org:443"},
	} {
		line, _ := e.invite(group)
		dir := t.TempDir()
		e.says(joinAt(dir, line, flags...), "has joined")
		joined := siteFiles(t, dir)
		e.says(configureAt(dir), "has these settings already")

		e.says(configureAt(dir, "--listen", "0.0.0.0:26357"), "has new settings")
		configured := siteFiles(t, dir)
		e.says(joinAt(dir, line), "has joined")
		if maps.Equal(joined, configured) || !maps.Equal(configured, siteFiles(t, dir)) {
			t.Errorf("%s: the files are\n%v\nand after a second join\n%v", group, configured, siteFiles(t, dir))
		}
		e.says(configureAt(dir, "--unset", "listen"), "has new settings")
		if !maps.Equal(joined, siteFiles(t, dir)) {
			t.Errorf("%s: the files were\n%v\nand are\n%v", group, joined, siteFiles(t, dir))
		}
	}
}

func TestConfigureKeepsWhatTheSiteHasReplaced(t *testing.T) {
	e := formInviting(t, secretsFile(""))
	line, _ := e.invite("berlin")
	dir := t.TempDir()
	e.says(configureAt(dir), "node.yaml")
	linkCA := filepath.Join(t.TempDir(), "ca.pem")
	must.Succeed(t, os.WriteFile(linkCA, []byte(read(t, authority.New(t).CA())), 0o600))
	e.says(joinAt(dir, line, "--link-ca-file", linkCA), "has joined")
	must.Succeed(t, os.Remove(linkCA))
	replaced := map[string]string{
		"secret":      "a new secret, of 32 bytes or more\n",
		"link-ca.pem": read(t, dir, "link-ca.pem"),
		"ca.pem":      "\ufeff" + strings.ReplaceAll(read(t, dir, "ca.pem"), "\n", "\r\n"),
	}
	for name, content := range replaced {
		must.Succeed(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	e.says(configureAt(dir, "--node-id", "second"), "has new settings")
	for name, content := range replaced {
		if got := read(t, dir, name); got != content {
			t.Errorf("%s is %q", name, got)
		}
	}

	edited := read(t, dir, "node.yaml") + "# mine\n"
	must.Succeed(t, os.WriteFile(filepath.Join(dir, "node.yaml"), []byte(edited), 0o600))
	before := siteFiles(t, dir)
	e.says(configureAt(dir, "--node-id", "third"), "were edited: node.yaml")
	e.says(configureAt(dir, "--unset", "dir"), "accepted are")
	if !maps.Equal(before, siteFiles(t, dir)) {
		t.Error("a refused run has changed a file")
	}
	e.says(configureAt(dir, "--node-id", "third", "--force"), "has new settings")
	if read(t, dir, "node.yaml.old") != edited || !strings.Contains(read(t, dir, "node.yaml"), "third") || read(t, dir, "secret") != replaced["secret"] {
		t.Errorf("after --force the files are %v", siteFiles(t, dir))
	}
}

func TestExpectedGroupNeedsALink(t *testing.T) {
	e := formInviting(t, "{links: [{group: berlin, neighbors: [rome]}], registration_auth: {type: shared_secret}}")
	for _, group := range []string{"berlin", "paris"} {
		line, _ := e.invite(group)
		dir := t.TempDir()
		e.says(joinAt(dir, line), "has joined")
		e.startSite(group, dir)
		if group == "berlin" {
			e.operate("b", "status", "--wait", "--expect-groups", group)
		}
	}
	e.says([]string{"status", "--expect-groups", "paris"}, "group paris has no link")
}
