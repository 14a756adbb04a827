package operator

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/internal/clusterfiles"
)

const defaultClusterDir = "slim-cluster"

func (t *tree) generateCommand() *cobra.Command {
	var request clusterfiles.Request
	var dir string
	command := &cobra.Command{
		Use:   "generate [HOST...]",
		Short: "Write all files of a cluster with a replica on each HOST",
		Long: "Write the CAs, a folder for each replica and operator, and a topology, and print the next commands. " +
			"HOST is a DNS name or an IP address. The command needs no network. " +
			"The replicas form their cluster when all have started.\n\n" +
			"Run it again to add a replica or an operator, or to renew the certificates. " +
			"It never overwrites a CA, an encryption key or a file that you have edited.",
		Args: cobra.ArbitraryArgs, ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(command *cobra.Command, hosts []string) error {
			request.Hosts = hosts
			if !command.Flags().Changed("dir") && clusterfiles.IsGenerated(".") {
				dir = "."
			}
			return t.generate(command, dir, request)
		},
	}
	flags := command.Flags()
	flags.StringVar(&dir, "dir", defaultClusterDir, "the `directory` of the files; not needed inside a generated one")
	flags.StringSliceVar(&request.Addresses, "address", nil, "add a `HOST` by which sites reach the replicas, such as a load balancer")
	flags.StringSliceVar(&request.Operators, "operator", nil, "add an administrator of this `name` (the first is admin by default)")
	flags.StringSliceVar(&request.Remove, "remove", nil, "drop the replica, address or operator of this `name`; revokes nothing")
	flags.BoolVar(&request.Renew, "renew", false, "replace the certificates and keys of all replicas and operators")
	for _, flag := range []string{"address", "operator", "remove"} {
		completeFlag(command, flag, cobra.NoFileCompletions)
	}
	return command
}

func (t *tree) generate(command *cobra.Command, dir string, request clusterfiles.Request) error {
	switch err := request.Normalize(); {
	case err != nil:
		return usageErrorf("%w", err)
	case dir == "":
		return usageErrorf("--dir is empty")
	case !clusterfiles.IsGenerated(dir) && (request.Renew || len(request.Remove) > 0):
		return usageErrorf("%s has no generated files: name their directory with --dir", dir)
	case !clusterfiles.IsGenerated(dir) && len(request.Hosts) == 0:
		return usageErrorf("HOST is missing: %s HOST..., or --dir with generated files", command.CommandPath())
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return fmt.Errorf("--dir: %w", err)
	}
	unlock, err := lockFolderOf(command.Context(), filepath.Join(dir, clusterfiles.CAFile))
	if err != nil {
		return err
	}
	defer unlock()
	ctx, cancel := t.reading(command)
	defer cancel()
	result, err := clusterfiles.Generate(ctx, dir, request)
	if errors.Is(err, clusterfiles.ErrNoReplicas) {
		return usageErrorf("--remove would leave no replica")
	}
	if err != nil {
		return err
	}
	warn(command, result.Warnings...)
	return printGenerated(command, dir, result)
}

// nextStep is something that the user does with generated files.
type nextStep struct {
	text     string
	commands []string
}

func printGenerated(command *cobra.Command, dir string, result clusterfiles.Result) error {
	var text strings.Builder
	switch {
	case result.First:
		fmt.Fprintf(&text, "Wrote the files of a new cluster of %s.\n", counted(len(result.Replicas), "replica"))
		text.WriteString("Never copy them over those of a running cluster, which would lose its encryption key.\n")
	case len(result.Written) == 0:
		text.WriteString("No file has changed.\n")
	default:
		fmt.Fprintf(&text, "Wrote %s.\n", counted(len(result.Written), "file"))
	}
	enter := nextStep{"The directory has the keys of the CAs: keep it private, and back it up", []string{"cd " + shellWord(dir)}}
	var steps []any
	for _, step := range slices.Concat([]nextStep{enter}, replicaSteps(result), operatorSteps(result)) {
		text.WriteString("\n" + indented(step.text+":", step.commands))
		steps = append(steps, map[string]any{"text": step.text, "commands": step.commands})
	}
	replicas := mapped(result.Replicas, func(replica clusterfiles.Replica) any {
		return map[string]any{"name": replica.Name, "host": replica.Host, "folder": replica.Folder()}
	})
	return Print(command, text.String(), map[string]any{
		"dir": dir, "replicas": replicas, "operators": result.Operators, "addresses": result.Southbound,
		"written": append([]string{}, result.Written...), "steps": steps,
	}, result.Written...)
}

// replicaSteps bring the folders that have changed into service.
func replicaSteps(result clusterfiles.Result) (steps []nextStep) {
	const openToService = "chown -R root:slim-cp /etc/slim-cp && chmod -R g+rX,o= /etc/slim-cp"
	var copies, added, changed []string
	for _, replica := range result.Replicas {
		switch {
		case slices.Contains(result.Added, replica):
			added = append(added, replica.Name)
			copies = append(copies, "ssh root@"+replica.Host+" mkdir -p /etc/slim-cp")
		case result.Changed(replica.Folder()):
			changed = append(changed, replica.Name)
		default:
			continue
		}
		host := replica.Host
		if strings.Contains(host, ":") {
			host = "[" + host + "]"
		}
		copies = append(copies, "scp "+replica.Folder()+"/* "+shellWord("root@"+host+":/etc/slim-cp/"))
	}
	if len(copies) > 0 {
		steps = append(steps, nextStep{"Copy each replica's folder to its machine", copies})
	}
	if len(added) > 0 {
		steps = append(steps, nextStep{
			"Start the service, as root on " + strings.Join(added, ", "),
			[]string{"systemd-sysusers slim-cp.conf", openToService, "systemctl enable --now slim-cp"},
		})
	}
	if len(changed) > 0 {
		steps = append(steps, nextStep{
			"As root on " + strings.Join(changed, ", ") + " (a change of encryption keys needs a restart)",
			[]string{openToService, "systemctl reload slim-cp"},
		})
	}
	return steps
}

// operatorSteps lead from running replicas to the first site.
func operatorSteps(result clusterfiles.Result) (steps []nextStep) {
	for i, name := range result.Operators {
		if folder := clusterfiles.OperatorFolder(name); i == 0 || result.Changed(folder) {
			steps = append(steps, nextStep{"Connect as " + name + ", who needs only the folder " + folder, []string{
				fmt.Sprintf(`export SLIM_CP_CONTEXT=%s %s="$PWD/%s/%s"`, name, contextsVariable, folder, clusterfiles.ContextsFile),
				fmt.Sprint("slim-cp cluster status --wait --expect-replicas ", len(result.Replicas)),
			}})
		}
	}
	invite := func(group string) string {
		return fmt.Sprintf("slim-cp group invite %s --address %s --ca-file %s > %[1]s.invitation",
			group, shellWord(strings.Join(result.Southbound, ",")), clusterfiles.CAFile)
	}
	if !result.First {
		return append(steps, nextStep{"To invite a site", []string{invite("NAME")}})
	}
	return append(steps,
		nextStep{"Apply the topology", []string{"slim-cp topology apply " + clusterfiles.TopologyFile}},
		nextStep{"Invite the hub, and then each other site by its own name", []string{invite("hub")}},
		nextStep{"Copy the invitation to the site, and join there; only the hub needs an external endpoint", []string{
			"sudo slim-cp group join hub.invitation --dir /etc/slim --external-endpoint HOST:46359",
			"sudo systemctl enable --now slim-cp-sidecar slim-cp-node",
		}},
	)
}
