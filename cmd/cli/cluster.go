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

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// defaultLongWait is the default timeout of slow commands, such as a join, a save and a restore.
const defaultLongWait = 10 * time.Minute

// longWaitHelp is the sentence about defaultLongWait in the help of a command.
const longWaitHelp = "--" + timeoutFlag + " limits the wait (10m if it is not given)."

// clusterCommand builds "cluster", whose subcommands manage the replicas. offline are further
// subcommands, which need no server.
func (t *commandTree) clusterCommand(offline ...*cobra.Command) *cobra.Command {
	return nounCommand(&cobra.Command{Use: "cluster", Short: "The replicas of the control plane"},
		append([]*cobra.Command{
			t.initCommand(), t.joinCommand(), t.leaveCommand(),
			t.removeReplicaCommand(), t.allowCommand(), t.promoteCommand(), t.demoteCommand(),
			t.transferCommand(), t.finalizeCommand(), t.clusterStatusCommand(),
		}, offline...)...)
}

func (t *commandTree) initCommand() *cobra.Command {
	return &cobra.Command{
		Use:         "init",
		Annotations: map[string]string{singleServerAnnotation: ""},
		Short:       "Create a new cluster from this replica",
		Long: "Create a new cluster from the replica at --server. Run it once, on one replica; the others join it. " +
			"On a member it changes nothing. It is refused if a replica of cluster.join has a cluster.",
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			answer, err := submit(t, command, "init", &slimcppb.InitRequest{}, client.Init)
			if err != nil {
				return err
			}
			replica := answer.GetReplicaId()
			text := fmt.Sprintf("Replica %s is a member of the cluster%s\n", t.replicaLabel(replica), t.onlyWide(" %s", answer.GetClusterId()))
			if answer.GetCreated() {
				text += "It has made a new cluster. If it was meant to return to an existing one, " +
					"stop it, set its data directory aside, and use \"cluster join\".\n"
			}
			return t.printMessage(command, text, answer, replica)
		},
	}
}

func (t *commandTree) joinCommand() *cobra.Command {
	return &cobra.Command{
		Use:         "join HOST:PORT",
		Annotations: map[string]string{singleServerAnnotation: ""},
		Short:       "Join this replica to a cluster",
		Long: "Join the replica at --server to the cluster of the member whose cluster port is HOST:PORT. " +
			"The new member has no vote at first; the command shows its progress and returns when it votes, " +
			"or when an operator demotes it. " + longWaitHelp + " If that ends first, the exit code is 3, " +
			"and the replica will vote later. You may repeat the command.",
		Args: namedArgs("HOST:PORT"),
		RunE: func(command *cobra.Command, args []string) error { return t.join(command, args[0]) },
	}
}

func (t *commandTree) join(command *cobra.Command, address string) error {
	var last *slimcppb.JoinProgress
	reached := &callProgress{}
	err := t.connect(command, defaultLongWait, "join "+address, func(ctx context.Context, c client) error {
		stream, err := c.Join(ctx, &slimcppb.JoinClusterRequest{Address: address})
		if err != nil {
			return err
		}
		return t.followJoin(command, stream, func(progress *slimcppb.JoinProgress) { last = progress })
	}, grpc.WithStatsHandler(statsObserver(reached.record)))
	switch {
	case err != nil && last != nil && !last.GetDone():
		// Progress arrives only after the cluster has admitted the replica. So the join succeeded, and
		// only the wait until the replica becomes a voter failed.
		return &exitError{ExitUnknownOutcome, fmt.Errorf("%s joined, does not vote yet; repeat the command to wait for it: %w", last.GetReplicaId(), err)}
	case err != nil && reached.isOutcomeUnknown(err):
		return unknownOutcome(err)
	case err != nil || t.format.isHumanReadable():
		return err
	}
	return t.printMessage(command, "", last, last.GetReplicaId())
}

// followJoin prints each step of a replica's join, and shows a countdown until the replica becomes a voter.
func (t *commandTree) followJoin(command *cobra.Command, stream grpc.ServerStreamingClient[slimcppb.JoinProgress], seen func(*slimcppb.JoinProgress)) error {
	stop := func() {}
	err := receive(stream, func(progress *slimcppb.JoinProgress) error {
		stop()
		seen(progress)
		if t.format.isHumanReadable() {
			fmt.Fprintf(command.OutOrStdout(), "%s %s\n", printable(t.replicaLabel(progress.GetReplicaId())), printable(progress.GetLine()))
		}
		if progress.VoteInMs != nil {
			stop = showProgress(command, voterCountdown(time.Duration(progress.GetVoteInMs())*time.Millisecond))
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

func (t *commandTree) leaveCommand() *cobra.Command {
	return &cobra.Command{
		Use:         "leave",
		Annotations: map[string]string{singleServerAnnotation: ""},
		Short:       "Remove this replica from its cluster for good",
		Long: "Remove the replica at --server from its cluster for good: its process ends, and it joins again only with a new data directory. " +
			"A leader transfers the leadership first.",
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			answer, err := submit(t, command, "leave", &slimcppb.LeaveRequest{}, client.Leave)
			if err != nil {
				return err
			}
			return t.printMessage(command, fmt.Sprintf("Replica %s has left the cluster\n", t.replicaLabel(answer.GetReplicaId())), answer, answer.GetReplicaId())
		},
	}
}

// replicaCommand builds a subcommand whose one argument is the name or id of a cluster member.
func (t *commandTree) replicaCommand(verb, short, long string, run func(*cobra.Command, string) error) *cobra.Command {
	command := verbCommand(verb+" REPLICA", short, func(command *cobra.Command, args []string) error { return run(command, args[0]) }, t.replicaNames)
	command.Long = short + ". REPLICA is a name, or an id if several members have that name. " + long
	return command
}

func (t *commandTree) removeReplicaCommand() *cobra.Command {
	return t.replicaCommand("remove", "Remove a member from the cluster for good",
		"Its id never joins again; its process ends if it runs. A leader transfers the leadership first. "+
			"You may repeat the command; use the id if a replica of the same name may have joined since.",
		t.removeReplica)
}

// removeReplica resolves a member's name to its id, and removes the member by that id. A retry by name
// could remove another replica that has since joined under the same name.
func (t *commandTree) removeReplica(command *cobra.Command, replica string) error {
	answer, err := t.clusterStatus(command, "remove "+replica)
	if err != nil {
		return err
	}
	id := replica // If the name matches no member or several, it is sent unchanged, for the leader to resolve.
	meant := filterSlice(answer.GetReplicas(), func(r *slimcppb.ReplicaStatus) bool { return r.GetName() == replica || r.GetReplicaId() == replica })
	if len(meant) == 1 {
		id = meant[0].GetReplicaId()
	}
	return submitAndPrint(t, command, "remove "+id, &slimcppb.RemoveReplicaRequest{Replica: id}, client.RemoveReplica, "Replica '"+replica+"' is removed", replica)
}

func (t *commandTree) clusterStatus(command *cobra.Command, action string) (*slimcppb.ClusterStatusResponse, error) {
	return fetch(t, command, action, &slimcppb.ClusterStatusRequest{}, client.ClusterStatus)
}

func (t *commandTree) allowCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "allow NAME",
		Short: "Let a new replica join under the name of a removed one",
		Long: "Let a new replica join under the name of a removed one. With cluster.tls.peer_identity.mode \"require\" " +
			"a removed name cannot join, because the old certificate may still be valid. You may repeat the command.",
		Args: namedArgs("NAME"),
		RunE: func(command *cobra.Command, args []string) error {
			return submitAndPrint(t, command, "allow "+args[0], &slimcppb.AllowReplicaRequest{Name: args[0]}, client.AllowReplica, "A new replica may join as '"+args[0]+"'", args[0])
		},
	}
}

func (t *commandTree) promoteCommand() *cobra.Command {
	return t.replicaCommand("promote", "Give a member a vote", "It must be healthy. You may repeat the command.",
		func(command *cobra.Command, replica string) error {
			return submitAndPrint(t, command, "promote "+replica, &slimcppb.PromoteReplicaRequest{Replica: replica}, client.PromoteReplica, "Replica '"+replica+"' votes", replica)
		})
}

func (t *commandTree) demoteCommand() *cobra.Command {
	return t.replicaCommand("demote", "Take the vote of a member", "It keeps replicating, and gets no vote until it is promoted. A leader transfers the leadership first.",
		func(command *cobra.Command, replica string) error {
			sentence := "Replica '" + replica + "' demoted: it no longer votes"
			return submitAndPrint(t, command, "demote "+replica, &slimcppb.DemoteReplicaRequest{Replica: replica}, client.DemoteReplica, sentence, replica)
		})
}

func (t *commandTree) transferCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "transfer-leader [REPLICA]",
		Short: "Transfer the leadership to another member",
		Long: "Transfer the leadership to the member named, by name or id, or to the one that is most up to date. " +
			"It must vote, be healthy and be up to date.",
		Args:              namedArgs("[REPLICA]"),
		ValidArgsFunction: completeArgs(t.replicaNames),
		RunE: func(command *cobra.Command, args []string) error {
			request := &slimcppb.TransferLeadershipRequest{To: strings.Join(args, "")}
			answer, err := submit(t, command, "transfer-leader", request, client.TransferLeadership)
			if err != nil {
				return err
			}
			return t.printMessage(command, fmt.Sprintf("Replica %s leads\n", t.replicaLabel(answer.GetLeaderId())), answer, answer.GetLeaderId())
		},
	}
}

func (t *commandTree) finalizeCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "finalize-upgrade",
		Short: "Activate what the new version of all members added",
		Long: "Activate the newest schema that the versions of all members support. " +
			"Until then you can return to the previous version; afterwards you cannot.",
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			answer, err := submit(t, command, "finalize-upgrade", &slimcppb.FinalizeUpgradeRequest{}, client.FinalizeUpgrade)
			if err != nil {
				return err
			}
			if members, err := t.clusterStatus(command, "cluster status"); err == nil {
				if ahead, behind := splitBySchema(members, answer.GetSchema()); len(ahead) > 0 && len(behind) > 0 {
					warn(command, "the upgrade is not finalized: first upgrade "+strings.Join(behind, ", "))
				}
			}
			return t.printMessage(command, fmt.Sprintf("Schema %d is active\n", answer.GetSchema()), answer, fmt.Sprint(answer.GetSchema()))
		},
	}
}
