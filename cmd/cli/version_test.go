package cli

import (
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
)

func TestVersions(t *testing.T) {
	if got, want := Version("abc"), Release+"+abc"; got != want {
		t.Errorf("the stamped version is %q, want %q", got, want)
	}
	revision := debug.BuildSetting{Key: "vcs.revision", Value: "0123abcd"}
	modified := debug.BuildSetting{Key: "vcs.modified", Value: "true"}
	for _, c := range []struct {
		settings []debug.BuildSetting
		want     string
	}{
		{[]debug.BuildSetting{revision}, "0123abcd"},
		{[]debug.BuildSetting{modified, revision}, "0123abcd-dirty"},
		{[]debug.BuildSetting{modified}, ""},
	} {
		if got := buildCommit(&debug.BuildInfo{Settings: c.settings}); got != c.want {
			t.Errorf("the commit of %v is %q, want %q", c.settings, got, c.want)
		}
	}
}

func TestVersionAfterGoInstall(t *testing.T) {
	for module, want := range map[string]string{
		"v0.0.0-20261226094709-269e79c01234":   "269e79c01234",
		"v0.2.1-0.20261226094709-269e79c01234": "269e79c01234",
		"v0.2.0":                               "v0.2.0",
		"(devel)":                              "",
	} {
		if got := buildCommit(&debug.BuildInfo{Main: debug.Module{Version: module}}); got != want {
			t.Errorf("the commit of module version %s is %q, want %q", module, got, want)
		}
	}
}

// The change log begins with the release that the programs say they are.
func TestReleaseIsTheNewestOfTheChangeLog(t *testing.T) {
	text, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	heading := regexp.MustCompile(`(?m)^## (\d+\.\d+\.\d+)`).FindSubmatch(text)
	if heading == nil || string(heading[1]) != Release {
		t.Errorf("CHANGELOG.md begins with %q, the programs say %q", heading, Release)
	}
}

func TestVersionCommand(t *testing.T) {
	for word, want := range map[string]string{
		"version": `^slim-cp v1\n$`, "--version": `^slim-cp v1\n$`, "version -o name": `^v1\n$`,
		"version -o wide": `^slim-cp v1 go`, "version -o json": `"version": "v1"`, "version -o yaml": `\nversion: v1\n`,
	} {
		var output strings.Builder
		root := &cobra.Command{Use: "slim-cp"}
		AddVersion(root, "v1")
		root.SetOut(&output)
		root.SetArgs(strings.Fields(word))
		if code := Execute(t.Context(), root); code != exit.Done || !regexp.MustCompile(want).MatchString(output.String()) {
			t.Errorf("%s: exit code %d, %q", word, code, output.String())
		}
	}
}
