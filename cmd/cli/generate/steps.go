package generate

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/clusterfiles"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/internal/auth/caller"
	"github.com/slim-cp/slim-cp/internal/text/shell"
)

// nextStep is an instruction that "config generate" prints for the user: a sentence and its shell commands.
type nextStep struct {
	text     string
	commands []string
}

func nextSteps(request clusterfiles.Request, result clusterfiles.Result) []nextStep {
	if result.Kubernetes != nil {
		return kubernetesSteps(request, result)
	}
	return slices.Concat(replicaSteps(result), administratorSteps(result), retiringSteps(result), siteSteps(request, result), nonAdminSteps(result))
}

// replicaSteps returns the steps that copy the changed folders to the replicas' machines, and start,
// restart or reload the service there.
func replicaSteps(result clusterfiles.Result) (steps []nextStep) {
	const openToService = "chown -R root:slim-cp /etc/slim-cp && chmod -R g+rX,o= /etc/slim-cp"
	prepare := []string{openToService}
	if result.UsesLowPort {
		prepare = append(prepare,
			"install -D -m 644 -t /etc/systemd/system/slim-cp.service.d /etc/slim-cp/"+clusterfiles.DropInFile, "systemctl daemon-reload")
	}
	var copies, checks, added, restarted, reloaded []string
	for _, replica := range result.Replicas {
		switch {
		case slices.Contains(result.Added, replica):
			added = append(added, replica.Name)
			copies = append(copies, shell.Command("ssh root@%s mkdir -p /etc/slim-cp", replica.Host))
		case !result.Changed(replica.Folder()):
			continue
		case slices.Contains(result.ReplicasToRestart, replica.Name):
			restarted = append(restarted, replica.Name)
		default:
			reloaded = append(reloaded, replica.Name)
		}
		copies = append(copies, shell.Command("scp %s/* %s", replica.Folder(), "root@"+bracketIPv6(replica.Host)+":/etc/slim-cp/"))
		checks = append(checks, inputChecks(replica.Host, result.OutsideInputs[replica.Name])...)
	}
	if len(copies) > 0 {
		steps = append(steps, nextStep{"Copy each replica's folder to its machine", copies})
	}
	if len(checks) > 0 {
		steps = append(steps, nextStep{
			"A replica also needs these files or variables, which " + clusterfiles.SettingsFile + " names. Give them to each machine " +
				"(for uploads, see docs/backup.md#give-a-new-machine-the-key), and check",
			checks,
		})
	}
	if len(added) > 0 {
		text := "Start the service, as root on " + strings.Join(added, ", ")
		if !result.IsNewCluster && len(result.Retired) > 0 {
			text += " (if the machine was a replica under another name, first move its data directory /var/lib/slim-cp aside)"
		}
		start := slices.Concat([]string{"systemd-sysusers slim-cp.conf"}, prepare, []string{"systemctl enable --now slim-cp"})
		if len(result.Moved) > 0 { // A running replica uses its new address only after a restart.
			start = append(start, "systemctl restart slim-cp")
		}
		steps = append(steps, nextStep{text, start})
	}
	if len(restarted) > 0 {
		steps = append(steps, nextStep{
			"As root on " + strings.Join(restarted, ", ") + `, one at a time, with "slim-cp cluster status --wait" in between`,
			slices.Concat(prepare, []string{"systemctl restart slim-cp"}),
		})
	}
	if len(reloaded) > 0 {
		text := "As root on " + strings.Join(reloaded, ", ")
		steps = append(steps, nextStep{text, []string{openToService, "systemctl reload slim-cp"}})
	}
	return steps
}

// inputChecks returns the commands that fail if a machine lacks a file, or a $VARIABLE in the unit's environment.
func inputChecks(host string, inputs []string) []string {
	return xslices.Map(inputs, func(needed string) string {
		check := shell.Command("ls -l %s", needed)
		if name, isVariable := strings.CutPrefix(needed, "$"); isVariable {
			check = shell.Command("grep -c %s /etc/default/slim-cp", "^"+name+"=")
		}
		return shell.Command("ssh root@%s %s", host, check)
	})
}

// bracketIPv6 puts an IPv6 address in brackets, so that a colon can follow it.
func bracketIPv6(host string) string {
	if strings.Contains(host, ":") {
		return "[" + host + "]"
	}
	return host
}

// contextVariables returns the shell assignments that make commands use the context in an operator's folder.
func contextVariables(operator string) string {
	return shell.Command("SLIM_CP_CONTEXT=%s "+client.ContextsVariable+`="$PWD"/%s/%s`,
		operator, clusterfiles.OperatorFolder(operator), clusterfiles.ContextsFile)
}

// administratorSteps returns the printed steps that select an administrator's context in the shell,
// which the later steps need, and then wait until the cluster is up.
func administratorSteps(result clusterfiles.Result) (steps []nextStep) {
	for _, name := range result.Operators {
		folder := clusterfiles.OperatorFolder(name)
		if stepsUseContextOf(result, name) && (len(steps) == 0 || result.Changed(folder)) {
			commands := []string{"export " + contextVariables(name), replicaCheck(result)}
			// A machine's replica that is dropped may be dead, so the check follows its removal. That of a pod is gone by now.
			if len(result.Retired) > 0 && result.Kubernetes == nil {
				commands[1] = "slim-cp cluster status"
			}
			steps = append(steps, nextStep{"Connect as " + name + ", who needs only the folder " + folder, commands})
		}
	}
	return steps
}

// stepsUseContextOf reports whether the printed steps connect as the named operator. That is true for
// administrators. If no administrator has a folder, as with single sign-on, it is true for every
// operator that is not a reader.
func stepsUseContextOf(result clusterfiles.Result, name string) bool {
	isAdministrator := func(name string) bool { return result.Roles[name] == caller.Admin.String() }
	return isAdministrator(name) || !slices.ContainsFunc(result.Operators, isAdministrator) && !slices.Contains(result.Readers, name)
}

// nonAdminSteps returns the printed steps that hand out the folders of users who are not
// administrators. These steps come last, because a replica that has not yet loaded its new roles may
// refuse such a user.
func nonAdminSteps(result clusterfiles.Result) (steps []nextStep) {
	for _, name := range result.Operators {
		folder, role := clusterfiles.OperatorFolder(name), result.Roles[name]
		if role != "" && !stepsUseContextOf(result, name) && result.Changed(folder) {
			steps = append(steps, nextStep{
				fmt.Sprintf("Give %s the folder %s, with which this shows the role %s", name, folder, role),
				[]string{contextVariables(name) + " slim-cp whoami"},
			})
		}
	}
	return steps
}

func replicaCheck(result clusterfiles.Result) string {
	return shell.Command("slim-cp cluster status --wait --expect-replicas %s", strconv.Itoa(len(result.Replicas)))
}

// retiringSteps returns the printed step that removes from the cluster the replicas that this run has
// dropped from the files. Without that step they would stay members.
func retiringSteps(result clusterfiles.Result) []nextStep {
	if len(result.Retired) == 0 {
		return nil
	}
	text := "Take"
	if len(result.Added) > 0 {
		added := xslices.Map(result.Added, func(r clusterfiles.Replica) string { return r.Name })
		text = `Once "slim-cp cluster status" shows ` + strings.Join(added, ", ") + " as a voter, take"
	}
	removals := xslices.Map(result.Retired, func(replica clusterfiles.Replica) string {
		return shell.Command("slim-cp cluster remove %s", replica.Name)
	})
	return []nextStep{{
		text + ` the old replicas out of the cluster, one at a time; "cluster leave" at one that still runs is gentler on its nodes`,
		append(removals, replicaCheck(result)),
	}}
}

// siteSteps returns the steps that apply the topology, if the cluster is new or its hubs have changed,
// and that invite sites.
func siteSteps(request clusterfiles.Request, result clusterfiles.Result) []nextStep {
	apply := nextStep{"Apply the topology", []string{"slim-cp topology apply " + clusterfiles.TopologyFile}}
	invite := nextStep{"To invite a site", []string{"slim-cp group invite NAME > NAME.invitation"}}
	hubsChanged := len(request.Hubs) > 0 && slices.Contains(result.Written, clusterfiles.TopologyFile)
	switch {
	case !result.IsNewCluster && !hubsChanged:
		return []nextStep{invite}
	case len(result.NewHubs) == 0: // A hub was dropped, or the topology is the user's own.
		return []nextStep{apply, invite}
	}
	return append([]nextStep{apply}, hubSteps(result)...)
}

// hubSteps returns the steps that invite the new hubs and join them.
func hubSteps(result clusterfiles.Result) []nextStep {
	hubs := result.NewHubs
	join := func(hub string) []string {
		return []string{
			shell.Command("sudo slim-cp group join %s.invitation --dir /etc/slim --external-endpoint HOST:46359", hub),
			"sudo systemctl enable --now slim-cp-sidecar slim-cp-node",
		}
	}
	invite := nextStep{
		"Invite the hubs, and then each other site by its own name",
		xslices.Map(hubs, func(hub string) string { return shell.Command("slim-cp group invite %s > %s.invitation", hub, hub) }),
	}
	switch {
	case !result.IsNewCluster:
		invite.text = "Invite each new hub"
	case len(hubs) == 1:
		invite.text = "Invite the hub, and then each other site by its own name"
	}
	switch {
	case result.Kubernetes != nil:
		return []nextStep{invite, kubernetesHubStep(hubs, result)}
	case result.IsNewCluster && len(hubs) == 1:
		return []nextStep{invite, {"Copy the invitation to the site, and join there; only the hub needs an external endpoint", join(hubs[0])}}
	}
	steps := []nextStep{invite}
	for _, hub := range hubs {
		steps = append(steps, nextStep{"Copy " + hub + ".invitation to a machine of its own, and join there; HOST is that machine, as sites dial it", join(hub)})
	}
	return steps
}
