package join

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/internal/helm"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/cmd/cli/site"
	"github.com/slim-cp/slim-cp/internal/text/shell"
)

// print writes the result of the join: warnings about what keeps the site from working, and the
// commands that start it.
func (j *groupJoin) print(command *cobra.Command, outcome string) error {
	j.warnOfObstacles()
	j.warnOfExposure()
	output.Warn(command, j.warnings...)
	for _, note := range j.notes {
		fmt.Fprintln(command.ErrOrStderr(), note)
	}
	commands := j.startCommands()
	text := fmt.Sprintf("Group %s %s, and its files are in %s.\n", output.Printable(j.Group), outcome, output.Printable(j.Dir))
	if j.Kubernetes {
		text += "Its .gitignore keeps secret.yaml out of git, so keep a copy of that file elsewhere.\n"
	}
	heading := "Start its node:"
	if j.Service != nil {
		heading = "Start its node, as root:"
	}
	if j.isReconfigured {
		heading, commands = j.restartCommands(heading, commands)
	}
	document := map[string]any{"group": j.Group, "dir": j.Dir, "commands": commands, "changed": j.changed}
	if j.LowLatency && !j.keptEdits {
		text += j.socketHint()
		document["socket"] = j.SocketEndpoint()
	}
	if j.FitsChart() { // Print the commands for the chart slim-site. The JSON key "commands" keeps those for upstream's chart, since scripts run them.
		heading, commands = j.chartCommands()
		document["chart_commands"] = commands
	}
	if !j.isReconfigured {
		text += j.serviceHint()
	}
	if !j.isReconfigured || j.changed {
		text += output.Indented(heading, commands)
	}
	return output.Print(command, text, document, j.Group)
}

// chartCommands returns the commands that install the site with the Helm chart slim-site, and their heading.
func (j *groupJoin) chartCommands() (heading string, commands []string) {
	chart, missing := helm.FindChart("slim-site")
	namespace := cmp.Or(j.namespace, site.Namespace(j.Group))
	path := func(name string) string { return filepath.Join(j.Dir, name) }
	return strings.TrimSpace(missing + " Start its pods:"),
		helm.InstallCommands(namespace, path("secret.yaml"), "slim", chart, path(site.ValuesFile), path(site.OwnValuesFile))
}

// socketHint names the node's Unix socket, and says whose applications can connect there.
func (j *groupJoin) socketHint() string {
	whose := "Your own applications"
	if j.Service != nil {
		whose = "Applications on this machine"
	}
	return fmt.Sprintf("%s can also connect at %s.\n", whose, output.Printable(j.SocketEndpoint()))
}

// serviceHint explains how to run the site under systemd. It returns "" if the site is already set up
// for that, runs in Kubernetes or has no sidecar.
func (j *groupJoin) serviceHint() string {
	const install = "To run it under systemd, install the package of slim-cp"
	switch {
	case j.Service != nil || j.Kubernetes || j.noSidecar:
		return ""
	case j.Dir == site.ServiceDir:
		return install + " and repeat this command as root.\n"
	}
	return install + ", rename that directory to " + site.ServiceDir + ",\n" +
		"and repeat this command as root with --dir " + site.ServiceDir + ".\n"
}

// startCommands returns the shell commands that start the site's node.
func (j *groupJoin) startCommands() []string {
	path := func(name string) string { return filepath.Join(j.Dir, name) }
	switch node := shell.Command("slim --config %s", path("node.yaml")); {
	case j.Kubernetes:
		namespace := cmp.Or(j.namespace, "slim")
		return []string{
			shell.Command("helm template slim UPSTREAM_CHART --namespace %s --values %s > %s",
				namespace, path("values.yaml"), path("chart.yaml")),
			shell.Command("kubectl create namespace %s", namespace),
			shell.Command("kubectl apply --namespace %s --kustomize %s", namespace, path("")),
		}
	case j.Service != nil:
		return j.ServiceCommands()
	case j.noSidecar:
		return []string{node}
	default:
		return []string{shell.Command("slim-cp sidecar --config %s &", path("sidecar.yaml")), node}
	}
}
