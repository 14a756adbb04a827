package cli

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/clusterfiles"
	"github.com/slim-cp/slim-cp/cmd/cli/generate"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/server/preflight"
	"github.com/slim-cp/slim-cp/sidecar/process"
)

// replicaConfigCommand builds "slim-cp config", which generates and checks the files of replicas. By
// contrast, "slimctl config" manages the client's own file.
func replicaConfigCommand(printer *output.Printer) *cobra.Command {
	var strict bool
	var file string
	check := &cobra.Command{
		Use:   "check FILE",
		Short: "Report all errors and warnings of a configuration file",
		Long: "Report all errors and warnings of a configuration file, as a replica does when it starts. " +
			"The variables and files that ${env:NAME} and ${file:PATH} name must exist. " +
			"It does not open files of certificates or keys, ports or the data directory.\n\n" +
			"A replica's file in a directory of \"config generate\" finds its folder under /etc/slim-cp, as it will on its machine.\n\n" +
			"A sidecar's file is known by its keys. It is checked with the certificates and tokens that it names. A node's file is recognized, but not checked.\n\n" +
			"Exit codes: 0 the file is valid, 1 it has errors (with --strict: or warnings), 2 usage.",
		RunE: func(command *cobra.Command, _ []string) error { return checkConfig(command, file, strict) },
	}
	addFileArgument(check, &file)
	check.Flags().BoolVar(&strict, "strict", false, "fail on warnings too")
	explain := verbCommand("explain [KEY]", "Show the meaning and default of a key, or of all keys in a section", func(command *cobra.Command, args []string) error {
		return explainKey(printer, command, strings.Join(args, ""))
	}, configKeyNames)
	return nounCommand(&cobra.Command{Use: "config", Short: `Write the files of a cluster ("config generate"), and check them`},
		check, explain, generate.NewCommand())
}

// configFileFlag names the configuration file of a replica or a sidecar.
const configFileFlag = "config"

// addFileArgument lets a command take a configuration file as its argument, by --config, or by -f as kubectl does.
func addFileArgument(command *cobra.Command, file *string) {
	command.Flags().StringVarP(file, configFileFlag, "c", "", "the configuration `file`, in place of FILE; - is standard input")
	command.Flags().StringVarP(file, "file", "f", "", "the same as --config `file`")
	command.ValidArgsFunction = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault)
	command.Args = func(command *cobra.Command, args []string) error {
		switch byFlag := command.Flags().Changed(configFileFlag) || command.Flags().Changed("file"); {
		case byFlag && len(args) > 0, command.Flags().Changed(configFileFlag) && command.Flags().Changed("file"):
			return fmt.Errorf("FILE and --%s exclude each other, and so does --file", configFileFlag)
		case byFlag:
			return nil
		case len(args) == 0 || args[0] == "":
			return fmt.Errorf("FILE is missing: %s FILE, or --%s FILE", command.CommandPath(), configFileFlag)
		}
		*file = args[0]
		return cmdline.NamedArgs("FILE")(command, args)
	}
}

func configKeyNames(*cobra.Command, string) []string { return config.KeyNames() }

// inspectConfig returns the problems of a configuration file, and the text to print after its path if
// the file is valid.
func inspectConfig(ctx context.Context, path string) (problems []input.Problem, verdict string) {
	if clusterfiles.IsSettings(path) {
		return clusterfiles.CheckSettings(ctx, path), " is valid as the settings of all replicas"
	}
	if text, err := input.Read(ctx, path, input.Configuration); err == nil && process.IsSidecarFile(text) {
		return sidecarProblems(ctx, path, text), " is valid as a sidecar's file"
	}
	ctx = clusterfiles.AsInstalled(ctx, path)
	settings, problems := config.Inspect(ctx, path)
	if settings != nil {
		problems = append(problems, preflight.Check(path, settings)...)
		problems = append(problems, preflight.SharedAuthorities(ctx, path, settings)...)
	}
	// A node keeps all its settings under "services", which a replica ignores as an unknown key.
	isServices := func(p input.Problem) bool { return p.Key == "services" }
	if at := slices.IndexFunc(problems, isServices); at >= 0 && settings != nil && settings.IsNodesFile {
		problems[at].Text = "this is a SLIM node's file, which only the node can check, and with which no replica starts"
		return problems, " was not checked as a node's file"
	}
	return problems, " is valid"
}

func checkConfig(command *cobra.Command, path string, strict bool) error {
	problems, verdict := inspectConfig(command.Context(), path)
	colours := output.PaletteOf(command.OutOrStdout())
	var text strings.Builder
	documents, warnings := []any{}, 0
	for _, problem := range problems {
		severity, colour := "error", output.Red
		if problem.Warning {
			severity, colour = "warning", output.Yellow
			warnings++
		}
		fmt.Fprintf(&text, "%s: %s\n", colours.Paint(colour, severity), output.OneLine(problem.Error()))
		documents = append(documents, map[string]any{
			"severity": strings.ToUpper(severity), "line": problem.Line, "key": problem.Key, "message": problem.Text,
		})
	}
	valid := len(problems) == 0 || len(problems) == warnings && !strict
	if valid {
		text.WriteString(colours.Paint(output.Green, output.Printable(path)+verdict) + "\n")
	}
	keys := xslices.Map(problems, func(p input.Problem) string { return p.Key })
	document := map[string]any{"file": path, "valid": valid, "problems": documents}
	if err := output.Write(command, text.String(), document, keys); err != nil || valid {
		return err
	}
	return fmt.Errorf("%s has %s and %s", path, output.CountText(len(problems)-warnings, "error"), output.CountText(warnings, "warning"))
}

func explainKey(printer *output.Printer, command *cobra.Command, path string) error {
	keys, err := config.Explain(path)
	if err != nil {
		return err
	}
	var paragraphs, names []string
	var documents []any
	for _, key := range keys {
		meaning, byDefault := withoutMarkdown(key.Meaning), withoutMarkdown(key.Default)
		paragraphs = append(paragraphs, output.Indented(key.Name, []string{meaning, "default: " + byDefault}))
		names = append(names, key.Name)
		documents = append(documents, map[string]any{"name": key.Name, "default": byDefault, "meaning": meaning})
	}
	text := printer.DisplayText(command.OutOrStdout(), strings.Join(paragraphs, "\n"))
	return output.Print(command, text, map[string]any{"keys": documents}, names...)
}

var (
	linkByPage = regexp.MustCompile(`\[[\w/]+\.md\]\(([^)]+)\)`)
	linkByText = regexp.MustCompile(`\[([^\[\]]+)\]\(([^)]+)\)`)
)

func withoutMarkdown(text string) string {
	text = linkByText.ReplaceAllString(linkByPage.ReplaceAllString(text, "docs/$1"), "$1 (docs/$2)")
	return strings.ReplaceAll(text, "`", "")
}
