package generate

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/clusterfiles"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/userfile"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
)

const defaultClusterDir = "slim-cluster"

// podFlags are the flags of "config generate" that apply to a cluster in Kubernetes.
var podFlags = []string{"kubernetes", "image", "namespace", "replicas"}

// NewCommand builds "slim-cp config generate".
func NewCommand() *cobra.Command {
	var request clusterfiles.Request
	var dir string
	command := &cobra.Command{
		Use:   "generate [HOST...]",
		Short: "Write all files of a cluster with a replica on each HOST",
		Long: "Write the CAs, a folder for each replica and operator, and a topology, and print the next commands. " +
			"HOST is a DNS name or an IP address. The command needs no network. " +
			"The replicas form their cluster when all have started.\n\n" +
			"With --hubs the topology links every group with each hub, so that any one hub can stop. " +
			"Without the flag, a new directory gets one hub, the group \"hub\".\n\n" +
			"With --kubernetes the replicas are pods, and no HOST is named. The command then writes a Secret and values for the chart slim-cp. " +
			"Only --address publishes a port, and only that for sites.\n\n" +
			"Run it again to add a replica or a user, to remove one, or to renew the certificates. " +
			"It never overwrites a CA, an encryption key or a file that you have edited.\n\n" +
			"Put your own settings into " + clusterfiles.SettingsFile + " in the directory. Each run merges them into the file of every replica. " +
			"It warns of a port that they open, and of settings that belong in " + clusterfiles.TopologyFile + ".",
		Args: cobra.ArbitraryArgs, ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(command *cobra.Command, hosts []string) error {
			if err := refuseFlagsAsHosts(command, hosts); err != nil {
				return err
			}
			if command.Flags().Changed("hubs") && len(request.Hubs) == 0 {
				return exit.UsageErrorf("--hubs is empty: name the groups that other sites dial, as in --hubs hub-a,hub-b")
			}
			if command.Flags().Changed("replicas") && request.Pods == 0 {
				return exit.UsageErrorf("--replicas 0 would leave no replica")
			}
			request.Hosts = hosts
			if !command.Flags().Changed("dir") && clusterfiles.IsGenerated(".") {
				dir = "."
			}
			return run(command, dir, request)
		},
	}
	flags := command.Flags()
	flags.StringVar(&dir, "dir", defaultClusterDir, "the `directory` of the files; not needed inside a generated one")
	flags.StringSliceVar(&request.Hubs, "hubs", nil, "link every group with these `groups`, such as hub-a,hub-b; a later run names all hubs again")
	flags.StringSliceVar(&request.Addresses, "address", nil, "add a `HOST` by which sites reach the replicas, such as a load balancer")
	flags.StringSliceVar(&request.Admins, "admin", nil, "add an administrator of this `name` (the first is admin by default)")
	flags.StringSliceVar(&request.Operators, "operator", nil, "add a user of this `name` with the role operator, who can also ping and drain")
	flags.StringSliceVar(&request.Readers, "reader", nil, "add a reader of this `name`, who can see the fleet and change nothing")
	flags.StringSliceVar(&request.Remove, "remove", nil, "drop the replica or address of this `name`, or revoke the access of that user")
	flags.BoolVar(&request.Force, "force", false, "also add a user who was removed, whose old certificate then works again")
	flags.BoolVar(&request.DryRun, "dry-run", false, "only print which files would be written")
	flags.BoolVar(&request.Renew, "renew", false, "replace the certificates and keys of all replicas and operators")
	flags.BoolVar(&request.Kubernetes, "kubernetes", false, "write the files of a cluster in Kubernetes; later runs remember it")
	flags.StringVar(&request.Placement.Image, "image", "", "in Kubernetes: the `image` of slim-cp")
	flags.StringVar(&request.Placement.Namespace, "namespace", "", "in Kubernetes: the `namespace` of the replicas (default slim)")
	flags.IntVar(&request.Pods, "replicas", 0, "in Kubernetes: the `number` of replicas (3 at first)")
	for _, flag := range []string{"hubs", "address", "admin", "operator", "reader", "remove", "image", "namespace", "replicas"} {
		cmdline.CompleteFlag(command, flag, cobra.NoFileCompletions)
	}
	return command
}

// refuseFlagsAsHosts rejects a host that is named like a flag, so that "config generate renew" does not
// add a replica called renew.
func refuseFlagsAsHosts(command *cobra.Command, hosts []string) error {
	for _, host := range hosts {
		// Two kinds of flag names are allowed as hosts: the Kubernetes flags (podFlags), since a
		// cluster in Kubernetes refuses every host anyway, and "admin", since released versions accept
		// that host.
		if flag := command.Flags().Lookup(strings.ToLower(host)); flag != nil && flag.Name != "admin" && !slices.Contains(podFlags, flag.Name) {
			return exit.UsageErrorf("host %q is named like a flag: write --%s, or %q if a machine has that name", host, flag.Name, host+".")
		}
	}
	return nil
}

func run(command *cobra.Command, dir string, request clusterfiles.Request) error {
	switch err := request.Normalize(); {
	case err != nil:
		return exit.UsageErrorf("%w", err)
	case dir == "":
		return exit.UsageErrorf("--dir is empty")
	case !clusterfiles.IsGenerated(dir) && (request.Renew || len(request.Remove) > 0):
		return exit.UsageErrorf("%s has no generated files: name their directory with --dir", dir)
	case !clusterfiles.IsGenerated(dir) && len(request.Hosts) == 0 && !request.Kubernetes:
		return exit.UsageErrorf("HOST is missing: %s HOST..., or --kubernetes, or --dir with generated files", command.CommandPath())
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return fmt.Errorf("--dir: %w", err)
	}
	if !request.DryRun || clusterfiles.IsGenerated(dir) { // The lock would make a missing directory.
		unlock, err := userfile.LockFolderOf(command.Context(), filepath.Join(dir, clusterfiles.CAFile))
		if err != nil {
			return err
		}
		defer unlock()
	}
	result, err := clusterfiles.Generate(command.Context(), dir, request)
	if errors.Is(err, clusterfiles.ErrNoReplicas) {
		return exit.UsageErrorf("--remove would leave no replica")
	}
	if errors.As(err, new(clusterfiles.FlagError)) {
		return exit.UsageErrorf("%w", err)
	}
	if err != nil {
		return err
	}
	defer output.Warn(command, result.Warnings...) // Print warnings last, so that they do not scroll away.
	return printGenerated(command, dir, request, result)
}
