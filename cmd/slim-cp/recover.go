package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config"
)

// newRecover makes the command for a cluster that has lost its quorum. The command works on
// the data directory of a replica that does not run.
func newRecover() *cobra.Command {
	var file string
	var sure bool
	var blocked []string
	command := &cobra.Command{
		Use:   "recover",
		Short: "Make a stopped replica the only member of its cluster, when a quorum is lost for good",
		Long: "Make a stopped replica the only member of its cluster, when a quorum is lost for good. This is for disaster recovery. " +
			"The command works on the data directory that the replica's configuration file names. " +
			"Without --yes it only says what it would do. What only the other members had is lost; " +
			"their old data directories never join again, but they may return with empty ones. " +
			"The data directory is copied first.",
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			options, err := recoverOptions(command.Context(), file, blocked)
			if err != nil {
				return err
			}
			options.DryRun = !sure
			recovery, err := cluster.Recover(command.Context(), options)
			if err != nil {
				return withExitCode(err)
			}
			var text strings.Builder
			printRecovery(&text, recovery, options)
			return output.Print(command, text.String(), recoveryDocument(recovery, options), recovery.ReplicaID)
		},
	}
	command.Flags().StringVarP(&file, "config", "c", "", "configuration `file` of the replica")
	command.Flags().BoolVar(&sure, "yes", false, "do it")
	command.Flags().StringSliceVar(&blocked, "block", nil, "`names` of members that must not return, as for a stolen machine")
	// The flag was defined above; the only error is that it does not exist.
	_ = command.MarkFlagRequired("config")
	return command
}

func recoverOptions(ctx context.Context, file string, blocked []string) (cluster.RecoverOptions, error) {
	settings, err := loadConfig(ctx, file)
	if err != nil {
		return cluster.RecoverOptions{}, err
	}
	if settings.Cluster == nil {
		return cluster.RecoverOptions{}, errors.New(file + ": no cluster section: a lone replica has no quorum to lose")
	}
	if len(blocked) > 0 && settings.Cluster.PeerIdentity.Mode != config.IdentityRequire {
		return cluster.RecoverOptions{}, errors.New("--block would keep nobody out, since only cluster.tls.peer_identity.mode require ties a name to a certificate")
	}
	return cluster.RecoverOptions{
		DataDir: settings.Cluster.DataDir, Advertise: settings.Cluster.Advertise, Block: blocked, Logger: hclog.NewNullLogger(),
	}, nil
}

func recoveryDocument(recovery cluster.Recovery, options cluster.RecoverOptions) map[string]any {
	members := []any{}
	for _, member := range recovery.Members {
		members = append(members, map[string]any{"replica_id": member.ReplicaID, "address": member.Address, "voter": member.Voter})
	}
	return map[string]any{
		"recovered": !options.DryRun, "changed": !options.DryRun, "replica_id": recovery.ReplicaID, "cluster_id": recovery.ClusterID, "former_members": members,
		"may_return": append([]string{}, recovery.MayReturn...),
		"last_index": recovery.LastIndex, "cut_entries": recovery.Cut, "cut_message": recovery.CutReason,
		"generation": recovery.State.Generation, "index": recovery.State.Index, "backup": recovery.Backup,
	}
}

func printRecovery(to io.Writer, recovery cluster.Recovery, options cluster.RecoverOptions) {
	fmt.Fprintf(to, "Replica %s, log up to index %d\n  cluster: %s\n", recovery.ReplicaID, recovery.LastIndex, recovery.ClusterID)
	for _, member := range recovery.Members {
		role := "voter"
		if !member.Voter {
			role = "non-voter"
		}
		fate := "its id never joins again, and its name is blocked"
		switch {
		case member.ReplicaID == recovery.ReplicaID:
			fate = "the only member from now on, at " + options.Advertise
		case slices.Contains(recovery.MayReturn, fsm.ReplicaName(member.ReplicaID)):
			fate = "its id never joins again; it may return with an empty data directory"
		}
		fmt.Fprintf(to, "  %s at %s (%s): %s\n", member.ReplicaID, member.Address, role, fate)
	}
	if recovery.Cut > 0 {
		dropped := fmt.Sprintf("the last %d entries of the log are dropped", recovery.Cut)
		if recovery.Cut == 1 {
			dropped = "the last entry of the log is dropped"
		}
		fmt.Fprintf(to, "%s: %s\n", recovery.CutReason, dropped)
	}
	if options.DryRun {
		fmt.Fprintln(to, "Nothing was changed.\nMake sure that the other members do not run, then repeat the command with --yes")
		return
	}
	fmt.Fprintf(to, "Recovered: generation %d at index %d.\nThe data directory as it was is in %s\n",
		recovery.State.Generation, recovery.State.Index, recovery.Backup)
}
