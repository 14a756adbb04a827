package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// defaultLongWait is the default timeout of slow commands, such as a join, a save and a restore.
const defaultLongWait = 10 * time.Minute

// longWaitHelp is the sentence about defaultLongWait in the help of a command.
const longWaitHelp = "--" + client.TimeoutFlag + " limits the wait (10m if it is not given)."

// clusterCommand builds "cluster", whose subcommands manage the replicas. offline are further
// subcommands, which need no server.
func clusterCommand(c *client.Client, printer *output.Printer, offline ...*cobra.Command) *cobra.Command {
	return nounCommand(&cobra.Command{Use: "cluster", Short: "The replicas of the control plane"},
		append([]*cobra.Command{
			initCommand(c, printer), joinClusterCommand(c, printer), leaveCommand(c, printer),
			removeReplicaCommand(c, printer), allowCommand(c, printer), promoteCommand(c, printer), demoteCommand(c, printer),
			transferCommand(c, printer), finalizeCommand(c, printer), clusterStatusCommand(c, printer),
		}, offline...)...)
}

func initCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	return &cobra.Command{
		Use:         "init",
		Annotations: map[string]string{client.SingleServerAnnotation: ""},
		Short:       "Create a new cluster from this replica",
		Long: "Create a new cluster from the replica at --server. Run it once, on one replica; the others join it. " +
			"On a member it changes nothing. It is refused if a replica of cluster.join has a cluster.",
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			answer, err := c.Submit(command, "init", &slimcppb.InitRequest{}, client.API.Init)
			if err != nil {
				return err
			}
			replica := answer.GetReplicaId()
			text := fmt.Sprintf("Replica %s is a member of the cluster%s\n",
				replicaLabel(printer, replica), printer.OnlyWide(" %s", answer.GetClusterId()))
			if answer.GetCreated() {
				text += "It has made a new cluster. If it was meant to return to an existing one, " +
					"stop it, set its data directory aside, and use \"cluster join\".\n"
			}
			return printer.Message(command, text, withChanged(c, answer), replica)
		},
	}
}

func joinClusterCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	return &cobra.Command{
		Use:         "join HOST:PORT",
		Annotations: map[string]string{client.SingleServerAnnotation: ""},
		Short:       "Join this replica to a cluster",
		Long: "Join the replica at --server to the cluster of the member whose cluster port is HOST:PORT. " +
			"The new member has no vote at first; the command shows its progress and returns when it votes, " +
			"or when an operator demotes it. " + longWaitHelp + " If that ends first, the exit code is 3, " +
			"and the replica will vote later. You may repeat the command.",
		Args: cmdline.NamedArgs("HOST:PORT"),
		RunE: func(command *cobra.Command, args []string) error { return joinCluster(c, printer, command, args[0]) },
	}
}

func joinCluster(c *client.Client, printer *output.Printer, command *cobra.Command, address string) error {
	var last *slimcppb.JoinProgress
	reached := &client.Progress{}
	c.ExpectChange()
	err := c.Connect(command, defaultLongWait, "join "+address, func(ctx context.Context, api client.API) error {
		stream, err := api.Join(ctx, &slimcppb.JoinClusterRequest{Address: address})
		if err != nil {
			return err
		}
		return followJoin(printer, command, stream, func(progress *slimcppb.JoinProgress) { last = progress })
	}, reached.DialOption())
	switch {
	case err != nil && last != nil && !last.GetDone():
		// Progress arrives only after the cluster has admitted the replica. So the join succeeded, and
		// only the wait until the replica becomes a voter failed.
		incomplete := fmt.Errorf("%s joined, does not vote yet; repeat the command to wait for it: %w", last.GetReplicaId(), err)
		return exit.WithCode(exit.UnknownOutcome, incomplete)
	case err != nil && reached.IsOutcomeUnknown(err):
		return client.UnknownOutcomeError(err)
	case err != nil || printer.Format.IsHumanReadable():
		return err
	}
	return printer.Message(command, "", withChanged(c, last), last.GetReplicaId())
}

// followJoin prints each step of a replica's join, and shows a countdown until the replica becomes a voter.
func followJoin(
	printer *output.Printer, command *cobra.Command,
	stream grpc.ServerStreamingClient[slimcppb.JoinProgress], seen func(*slimcppb.JoinProgress),
) error {
	stop := func() {}
	err := client.Receive(stream, func(progress *slimcppb.JoinProgress) error {
		stop()
		seen(progress)
		if printer.Format.IsHumanReadable() {
			replica := replicaLabel(printer, progress.GetReplicaId())
			fmt.Fprintf(command.OutOrStdout(), "%s %s\n", output.Printable(replica), output.Printable(progress.GetLine()))
		}
		if progress.VoteInMs != nil {
			stop = output.ShowProgress(command, voterCountdown(time.Duration(progress.GetVoteInMs())*time.Millisecond))
		}
		return nil
	})
	if stop(); errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// voterCountdown returns a function that formats the time left until the replica votes. That is an estimate:
// the leader decides, by its own clock and configuration.
func voterCountdown(wait time.Duration) func() string {
	end := time.Now().Add(wait)
	return func() string {
		if left := time.Until(end).Round(time.Second); left > 0 {
			return fmt.Sprintf("Votes in about %v", left)
		}
		return "Waiting for the leader to give it a vote"
	}
}

func leaveCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	return &cobra.Command{
		Use:         "leave",
		Annotations: map[string]string{client.SingleServerAnnotation: ""},
		Short:       "Remove this replica from its cluster for good",
		Long: "Remove the replica at --server from its cluster for good: its process ends, and it joins again only with a new data directory. " +
			"A leader transfers the leadership first. With a context that has the other replicas, you may repeat the command.",
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			answer, err := c.Submit(command, "leave", &slimcppb.LeaveRequest{}, client.API.Leave)
			if exit.Code(err) == exit.Failed && c.ServerHasLeft(command) {
				document := output.Extend(&slimcppb.LeaveResponse{}, map[string]any{"changed": false})
				return printer.Message(command, "No member of the cluster is on that host: nothing was changed\n", document)
			}
			if err != nil {
				return err
			}
			text := fmt.Sprintf("Replica %s has left the cluster\n", replicaLabel(printer, answer.GetReplicaId()))
			return printer.Message(command, text, withChanged(c, answer), answer.GetReplicaId())
		},
	}
}

// replicaCommand builds a subcommand whose one argument is the name or id of a cluster member.
func replicaCommand(c *client.Client, verb, short, long string, run func(*cobra.Command, string) error) *cobra.Command {
	command := verbCommand(verb+" REPLICA", short, func(command *cobra.Command, args []string) error {
		return run(command, args[0])
	}, replicaNames(c))
	command.Long = short + ". REPLICA is a name, or an id if several members have that name. " + long
	return command
}

func removeReplicaCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	return replicaCommand(c, "remove", "Remove a member from the cluster for good",
		"Its id never joins again; its process ends if it runs. A leader transfers the leadership first. "+
			"You may repeat the command; use the id if a replica of the same name may have joined since.",
		func(command *cobra.Command, replica string) error { return removeReplica(c, printer, command, replica) })
}

// removeReplica resolves a member's name to its id, and removes the member by that id. A retry by name
// could remove another replica that has since joined under the same name.
func removeReplica(c *client.Client, printer *output.Printer, command *cobra.Command, replica string) error {
	answer, err := clusterStatus(c, command, "remove "+replica)
	if err != nil {
		return err
	}
	id := replica // If the name matches no member or several, it is sent unchanged, for the leader to resolve.
	meant := xslices.Filter(answer.GetReplicas(), func(r *slimcppb.ReplicaStatus) bool {
		return r.GetName() == replica || r.GetReplicaId() == replica
	})
	if len(meant) == 1 {
		id = meant[0].GetReplicaId()
	}
	request := &slimcppb.RemoveReplicaRequest{Replica: id}
	sentence := "Replica '" + replica + "' is removed"
	return submitAndPrint(c, printer, command, "remove "+id, request, client.API.RemoveReplica, sentence, replica)
}

func clusterStatus(c *client.Client, command *cobra.Command, action string) (*slimcppb.ClusterStatusResponse, error) {
	return c.Fetch(command, action, &slimcppb.ClusterStatusRequest{}, client.API.ClusterStatus)
}

func allowCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	return &cobra.Command{
		Use:   "allow NAME",
		Short: "Let a new replica join under the name of a removed one",
		Long: "Let a new replica join under the name of a removed one. With cluster.tls.peer_identity.mode \"require\" " +
			"a removed name cannot join, because the old certificate may still be valid. You may repeat the command.",
		Args: cmdline.NamedArgs("NAME"),
		RunE: func(command *cobra.Command, args []string) error {
			request := &slimcppb.AllowReplicaRequest{Name: args[0]}
			sentence := "A new replica may join as '" + args[0] + "'"
			return submitAndPrint(c, printer, command, "allow "+args[0], request, client.API.AllowReplica, sentence, args[0])
		},
	}
}

func promoteCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	return replicaCommand(c, "promote", "Give a member a vote", "It must be healthy. You may repeat the command.",
		func(command *cobra.Command, replica string) error {
			request := &slimcppb.PromoteReplicaRequest{Replica: replica}
			sentence := "Replica '" + replica + "' votes"
			return submitAndPrint(c, printer, command, "promote "+replica, request, client.API.PromoteReplica, sentence, replica)
		})
}

func demoteCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	return replicaCommand(c, "demote", "Take the vote of a member",
		"It keeps replicating, and gets no vote until it is promoted. A leader transfers the leadership first.",
		func(command *cobra.Command, replica string) error {
			sentence := "Replica '" + replica + "' demoted: it no longer votes"
			request := &slimcppb.DemoteReplicaRequest{Replica: replica}
			return submitAndPrint(c, printer, command, "demote "+replica, request, client.API.DemoteReplica, sentence, replica)
		})
}

func transferCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	return &cobra.Command{
		Use:   "transfer-leader [REPLICA]",
		Short: "Transfer the leadership to another member",
		Long: "Transfer the leadership to the member named, by name or id, or to the one that is most up to date. " +
			"It must vote, be healthy and be up to date.",
		Args:              cmdline.NamedArgs("[REPLICA]"),
		ValidArgsFunction: completeArgs(replicaNames(c)),
		RunE: func(command *cobra.Command, args []string) error {
			request := &slimcppb.TransferLeadershipRequest{To: strings.Join(args, "")}
			answer, err := c.Submit(command, "transfer-leader", request, client.API.TransferLeadership)
			if err != nil {
				return err
			}
			text := fmt.Sprintf("Replica %s leads\n", replicaLabel(printer, answer.GetLeaderId()))
			return printer.Message(command, text, withChanged(c, answer), answer.GetLeaderId())
		},
	}
}

func finalizeCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	return &cobra.Command{
		Use:   "finalize-upgrade",
		Short: "Activate what the new version of all members added",
		Long: "Activate the newest schema that the versions of all members support. " +
			"Until then you can return to the previous version; afterwards you cannot.",
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			answer, err := c.Submit(command, "finalize-upgrade", &slimcppb.FinalizeUpgradeRequest{}, client.API.FinalizeUpgrade)
			if err != nil {
				return err
			}
			if members, err := clusterStatus(c, command, "cluster status"); err == nil {
				if ahead, behind := splitBySchema(members, answer.GetSchema()); len(ahead) > 0 && len(behind) > 0 {
					output.Warn(command, "the upgrade is not finalized: first upgrade "+strings.Join(behind, ", "))
				}
			}
			text := fmt.Sprintf("Schema %d is active\n", answer.GetSchema())
			return printer.Message(command, text, withChanged(c, answer), fmt.Sprint(answer.GetSchema()))
		},
	}
}
