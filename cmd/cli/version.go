package cli

import (
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/output"
)

// Release is this program's version number. It equals the newest version in CHANGELOG.md.
const Release = "0.11.0"

// Version returns the version of the program: Release, followed by "+" and the commit if that is known.
// The commit is stamped by the build, or else comes from Go's build information.
func Version(stamped string) string {
	commit := stamped
	if build, found := debug.ReadBuildInfo(); commit == "" && found {
		commit = buildCommit(build)
	}
	if commit == "" {
		return Release
	}
	return Release + "+" + commit
}

// pseudoVersion matches the version of a module at a commit without a tag.
var pseudoVersion = regexp.MustCompile(`\d{14}-([0-9a-f]{12})$`)

// buildCommit returns the commit from which the program was built. "go install" builds a module without
// its repository. The result is then the commit in the module's pseudo-version, or its tag. It is empty
// if the build information has neither.
func buildCommit(build *debug.BuildInfo) string {
	revision, suffix := "", ""
	for _, setting := range build.Settings {
		switch {
		case setting.Key == "vcs.revision":
			revision = setting.Value
		case setting.Key == "vcs.modified" && setting.Value == "true":
			suffix = "-dirty"
		}
	}
	if revision != "" {
		return revision + suffix
	}
	if match := pseudoVersion.FindStringSubmatch(build.Main.Version); match != nil {
		return match[1]
	}
	return strings.TrimPrefix(build.Main.Version, "(devel)")
}

// AddVersion adds the command "version" and the flag --version.
func AddVersion(root *cobra.Command, version string) {
	root.Version = version
	root.SetVersionTemplate("{{.Name}} {{.Version}}\n")
	chosen := output.Table
	command := &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Example: "  " + root.Name() + " version\n  " + root.Name() + " version -o json",
		Args:    cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			text, platform := root.Name()+" "+version, runtime.GOOS+"/"+runtime.GOARCH
			if chosen == output.Wide {
				text += " " + runtime.Version() + " " + platform
			}
			return output.Print(command, text+"\n",
				map[string]any{"program": root.Name(), "version": version, "go_version": runtime.Version(), "platform": platform}, version)
		},
	}
	chosen.AddFlag(command, "o")
	root.AddCommand(command)
}
