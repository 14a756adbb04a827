package docs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// installManual runs the script behind "make install", the archives and the packages, and returns
// the folder of the manual. The manual needs no binary, so the script itself stands in for one.
func installManual(t *testing.T) string {
	t.Helper()
	stage := t.TempDir()
	command := exec.CommandContext(t.Context(), "../scripts/install.sh", "install", "scripts/install.sh")
	command.Env = append(os.Environ(), "DESTDIR="+stage, "PREFIX=/usr")
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	return filepath.Join(stage, "usr/share/doc/slim-cp")
}

// An operator who has installed slim-cp has no checkout.
func TestInstalledManualHasTheFilesThatItNames(t *testing.T) {
	manual := installManual(t)
	pages := pagesLike(t, manual+"/*.md", manual+"/docs/*.md", manual+"/docs/*/*.md", manual+"/deploy/*/*.md")
	wantLiveLinks(t, pages)

	for _, name := range []string{"alerts.yml", "dashboard.json", "prometheus.yml"} {
		if path := "/deploy/monitoring/" + name; contentOf(t, manual+path) != contentOf(t, ".."+path) {
			t.Errorf("the installed %s is not that of the repository", name)
		}
	}

	// Commands name installed files by their whole path, and links to the source lead to the repository.
	for folder, mention := range map[string]*regexp.Regexp{
		manual: regexp.MustCompile(`/usr/share/doc/slim-cp/([\w/.-]*\w)`),
		"..":   regexp.MustCompile(`\]\(https://github.com/slim-cp/slim-cp/blob/main/([^)#]+)`),
	} {
		for _, page := range pages {
			for _, match := range mention.FindAllStringSubmatch(contentOf(t, page), -1) {
				if _, err := os.Stat(filepath.Join(folder, match[1])); err != nil {
					t.Errorf("%s: %v", page, err)
				}
			}
		}
	}
}
