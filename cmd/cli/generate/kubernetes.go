package generate

import (
	"slices"

	"github.com/slim-cp/slim-cp/cmd/cli/clusterfiles"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/helm"
	"github.com/slim-cp/slim-cp/cmd/cli/site"
	"github.com/slim-cp/slim-cp/internal/text/shell"
)

// kubernetesSteps are the steps of "config generate" for a cluster whose replicas are pods.
func kubernetesSteps(request clusterfiles.Request, result clusterfiles.Result) []nextStep {
	namespace := result.Kubernetes.Namespace
	chart, missing := helm.FindChart("slim-cp")
	commands := helm.InstallCommands(namespace, clusterfiles.SecretFile, "slim-cp", chart, clusterfiles.ValuesFile, clusterfiles.OwnValuesFile)
	install := nextStep{"Install the cluster", commands}
	if !result.IsNewCluster {
		install.text = "Bring the cluster up to date with these files"
		install.commands = install.commands[1:]
	}
	if missing != "" {
		install.text = missing + " " + install.text
	}
	forward := nextStep{
		`Reach it, for all commands and "slim-cp console"`,
		[]string{shell.Command("kubectl port-forward --namespace %s statefulset/%s 50051 50052 50054 > /dev/null &",
			namespace, clusterfiles.Workload)},
	}
	if !result.IsNewCluster {
		forward.text = "Stop the earlier port-forward, which does not outlast a restart of its pod, and start a new one"
	}
	before, after := shrinkingSteps(result)
	return slices.Concat(before, []nextStep{install}, after, []nextStep{forward}, administratorSteps(result), siteSteps(request, result), nonAdminSteps(result))
}

// shrinkingSteps returns the steps before and after a Helm upgrade that stops some pods. Their replicas
// are removed first, since the chart refuses to lose the quorum. Their volumes are deleted afterwards,
// since a leftover volume would give a later pod the identity of a removed replica.
func shrinkingSteps(result clusterfiles.Result) (before, after []nextStep) {
	if len(result.Retired) == 0 {
		return nil, nil
	}
	namespace := result.Kubernetes.Namespace
	remove, forget := nextStep{text: "Take the last replicas out of the cluster"}, nextStep{text: "Delete their volumes"}
	for _, replica := range slices.Backward(result.Retired) {
		remove.commands = append(remove.commands,
			shell.Command("kubectl --namespace %s exec %s-0 -- slim-cp cluster remove %s", namespace, clusterfiles.Workload, replica.Name))
		forget.commands = append(forget.commands, shell.Command("kubectl --namespace %s delete pvc data-%s", namespace, replica.Name))
	}
	return []nextStep{remove}, []nextStep{forget}
}

// kubernetesHubStep returns the step that joins the hubs, each in its own namespace.
func kubernetesHubStep(hubs []string, result clusterfiles.Result) nextStep {
	step := nextStep{text: "Join each hub, and run the commands that this prints; other sites need no external endpoint"}
	if result.Published {
		step.text += ". HOST is a name for the hub's load balancer"
	}
	for _, hub := range hubs {
		host := "HOST"
		if !result.Published { // The cluster has no outside address, so all sites are in this Kubernetes cluster.
			host = "slim-links." + site.Namespace(hub) + ".svc"
		}
		step.commands = append(step.commands, shell.Command(
			"slim-cp group join %s.invitation --kubernetes --image %s --via 127.0.0.1:50052 --dir sites/%s --external-endpoint %s:443",
			hub, result.Kubernetes.Image, hub, host))
	}
	return step
}
