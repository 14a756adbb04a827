package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/server/migrate"
)

func newImport() *cobra.Command {
	var file string
	var dryRun bool
	command := &cobra.Command{
		Use:   "import --dry-run",
		Short: "Show what serve would import from upstream's SQLite database",
		Long: "Show what a new cluster would import from the SQLite database that the configuration file names. " +
			"It changes nothing, prints no secret, and needs no running replica. The import itself happens in \"slim-cp serve\". " +
			"Both need the program slim-cp-import, beside slim-cp or in PATH.",
		Example: "  slim-cp import --dry-run --config config.yaml",
		Args:    cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			if !dryRun {
				return exit.UsageErrorf(`--dry-run is required: "slim-cp serve" does the import`)
			}
			return previewImport(command, file)
		},
	}
	command.Flags().StringVarP(&file, "config", "c", defaultFile, "configuration `file` of the replica")
	command.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would be imported (required)")
	output.AddFlag(command)
	return command
}

func previewImport(command *cobra.Command, file string) error {
	settings, err := loadConfig(command.Context(), file)
	if err != nil {
		return err
	}
	path := settings.Database.SQLitePath
	switch {
	case path == "":
		return fmt.Errorf("%s: nothing to import: database.type is not sqlite", file)
	case migrate.Absent(path):
		return fmt.Errorf("nothing to import: %s does not exist, so a new cluster would start empty", path)
	}
	dir, err := os.MkdirTemp("", "slim-cp-import-")
	if err != nil {
		return fmt.Errorf("set TMPDIR to a directory for a copy of the database: %w", err)
	}
	plan, err := migrate.Read(command.Context(), path, dir, settings.Fleet())
	if err := cmp.Or(err, os.RemoveAll(dir)); err != nil {
		return fmt.Errorf("cannot import %s: %w", path, err)
	}
	var text strings.Builder
	printPlan(&text, path, plan)
	return output.Print(command, text.String(), planDocument(path, plan), plan.Segments()...)
}

func planDocument(path string, plan *migrate.Plan) map[string]any {
	segments := []any{}
	for _, name := range plan.Segments() {
		segments = append(segments, map[string]any{"name": name, "links": plan.Links(name)})
	}
	return map[string]any{
		"database": path, "sha256": plan.SHA256, "in_use": plan.InUse, "segments": segments,
		"secret_groups": append([]string{}, plan.SecretGroups()...), "not_imported": slices.Concat(plan.Notes, plan.Skipped),
	}
}

func printPlan(out io.Writer, path string, plan *migrate.Plan) {
	fmt.Fprintf(out, "Database: %s\nSHA-256: %s\nWould import: %s\n", path, plan.SHA256, plan.Summary())
	for _, segment := range plan.Segments() {
		fmt.Fprintf(out, "  segment %q, links: %d\n", segment, plan.Links(segment))
	}
	for _, group := range plan.SecretGroups() {
		fmt.Fprintf(out, "  secret of group %q\n", group)
	}
	fmt.Fprintln(out, "Would not import:")
	for _, line := range slices.Concat(plan.Notes, plan.Skipped) {
		fmt.Fprintln(out, "  "+line)
	}
	if plan.InUse {
		fmt.Fprintln(out, "The database is in use. Stop upstream's control plane before you start slim-cp.")
	}
	fmt.Fprintln(out, "Nothing was changed.")
}
