package generate

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/clusterfiles"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/internal/text/shell"
)

// printGenerated prints what "config generate" has done, and the user's next steps.
func printGenerated(command *cobra.Command, dir string, request clusterfiles.Request, result clusterfiles.Result) error {
	var text strings.Builder
	text.WriteString(generatedSummary(dir, request, result))
	// Print who has access after a renewal of certificates too. Renewed files are copied to every
	// replica, and may come from an older copy of the directory with older roles.
	namesSomebody := len(result.Grants) > 0 && len(request.Users()) > 0
	if result.AccessChanged || result.HasOpenPorts || request.Renew || namesSomebody {
		text.WriteString("\n" + accessSummary(result))
	}
	enter := nextStep{"The directory has the keys of the CAs: keep it private, and back it up", []string{shell.Command("cd %s", dir)}}
	var steps []any
	for _, step := range append([]nextStep{enter}, nextSteps(request, result)...) {
		text.WriteString("\n" + output.Indented(step.text+":", step.commands))
		steps = append(steps, map[string]any{"text": step.text, "commands": step.commands})
	}
	if request.DryRun {
		text.Reset()
		text.WriteString(dryRunSummary(dir, result))
	}
	replicas := xslices.Map(result.Replicas, func(replica clusterfiles.Replica) any {
		return map[string]any{"name": replica.Name, "host": replica.Host, "folder": result.FolderOf(replica)}
	})
	roles := map[string]any{}
	for _, grant := range result.Grants {
		roles[grant.Role] = append([]string{}, grant.Names...)
	}
	return output.Print(command, text.String(), map[string]any{
		"dir": dir, "new_cluster": result.IsNewCluster, "replicas": replicas, "operators": result.Operators, "roles": roles,
		"addresses": result.SiteAddresses, "written": append([]string{}, result.Written...), "steps": steps,
		"changed": len(result.Written) > 0, "dry_run": request.DryRun,
	}, result.Written...)
}

// dryRunSummary says what a run would write, and who would then have access.
func dryRunSummary(dir string, result clusterfiles.Result) string {
	if len(result.Written) == 0 {
		return fmt.Sprintf("No file in %s would change.\n", output.Printable(dir))
	}
	heading := fmt.Sprintf("Nothing was changed. Would write %s into %s:", output.CountText(len(result.Written), "file"), dir)
	text := output.Indented(heading, result.Written)
	if len(result.ReplicasToRestart) > 0 && !result.IsNewCluster {
		text += "These replicas would have to be started or restarted: " + strings.Join(result.ReplicasToRestart, ", ") + ".\n"
	}
	if result.AccessChanged || result.HasOpenPorts {
		text += "\n" + accessSummary(result)
	}
	return text
}

// generatedSummary summarises a run of "config generate". It first states whether the run created a
// cluster or changed an existing one, since the same command does both.
func generatedSummary(dir string, request clusterfiles.Request, result clusterfiles.Result) string {
	dir, size := output.Printable(dir), output.CountText(len(result.Replicas), "replica")
	hosts := func(replicas []clusterfiles.Replica) string {
		if result.Kubernetes != nil {
			return strings.Join(xslices.Map(replicas, func(replica clusterfiles.Replica) string { return replica.Name }), ", ")
		}
		return strings.Join(xslices.Map(replicas, func(replica clusterfiles.Replica) string { return replica.Host }), ", ")
	}
	var lines []string
	switch {
	case result.IsNewCluster:
		return fmt.Sprintf("Wrote the files of a new cluster of %s into %s.\n", size, dir) +
			runningClusterAdvice(result) +
			"A .gitignore keeps the keys out of git, so git is no backup of this directory.\n"
	case len(result.Added) > 0:
		lines = append(lines, fmt.Sprintf("Added %s to the existing cluster in %s.", hosts(result.Added), dir),
			fmt.Sprintf("It now has %s: %s.", size, hosts(result.Replicas)))
	default:
		lines = append(lines, fmt.Sprintf("This is the existing cluster in %s, with %s: %s.", dir, size, hosts(result.Replicas)))
	}
	for _, name := range result.RemovedOperators {
		lines = append(lines, "Removed the user "+name+".")
	}
	for _, host := range result.RemovedAddresses {
		lines = append(lines, "Removed the address "+host+".")
	}
	if request.Renew {
		certificates := output.CountText(result.IssuedCerts+result.KeptCerts, "certificate")
		lines = append(lines, fmt.Sprintf("Renewed %d of %s.", result.IssuedCerts, certificates))
	}
	if len(result.Written) == 0 {
		lines = append(lines, "No file has changed.")
	} else {
		lines = append(lines, fmt.Sprintf("Wrote %s.", output.CountText(len(result.Written), "file")))
	}
	return strings.Join(lines, "\n") + "\n"
}

// runningClusterAdvice returns a warning against using newly generated files for a cluster that is
// already running.
func runningClusterAdvice(result clusterfiles.Result) string {
	if result.KeysExisted {
		return "They have the encryption key that was in the directory. If it is that of a running cluster,\n" +
			"follow docs/rotate.md#replace-a-lost-generated-directory in place of the steps below.\n" +
			"If that cluster is lost, follow docs/backup.md#rebuild-from-the-bucket-and-the-key.\n"
	}
	return "Never copy them over those of a running cluster, which would lose its encryption key.\n"
}

// accessSummary lists who has access after this run of "config generate". Its lines are not indented,
// since the output indents only shell commands.
func accessSummary(result clusterfiles.Result) string {
	heading := "Access, once the replicas have read their new files"
	if len(result.ReplicasWithOtherRoles) > 0 {
		heading += " (not at " + strings.Join(result.ReplicasWithOtherRoles, ", ") + ", whose files were edited)"
	}
	lines := []string{heading + ":"}
	for _, line := range result.AccessLines {
		lines = append(lines, output.Printable("- "+line))
	}
	return strings.Join(lines, "\n") + "\n"
}
