package operator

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

// defaultLongWait bounds a join, a save and a restore where no limit is given.
const defaultLongWait = 10 * time.Minute

// longLimit says so in the help of a command.
const longLimit = "--" + timeoutFlag + " limits the wait (10m if it is not given)."

// clusterCommand holds what makes replicas a cluster. The words of the program that
// need no server come on top.
func (t *tree) clusterCommand(offline ...*cobra.Command) *cobra.Command {
	return nounCommand(&cobra.Command{Use: "cluster", Short: "The replicas of the control plane"},
		append([]*cobra.Command{
			t.initCommand(), t.joinCommand(), t.leaveCommand(),
			t.removeReplicaCommand(), t.allowCommand(), t.promoteCommand(), t.demoteCommand(),
			t.transferCommand(), t.finalizeCommand(), t.clusterStatusCommand(),
		}, offline...)...)
}

func (t *tree) initCommand() *cobra.Command {
	return &cobra.Command{
		Use:         "init",
		Annotations: map[string]string{aboutTheReplica: ""},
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
			text := fmt.Sprintf("Replica %s is a member of the cluster%s\n", t.replicaText(replica), t.onlyWide(" %s", answer.GetClusterId()))
			if answer.GetCreated() {
				text += "It has made a new cluster. If it was meant to return to an existing one, " +
					"stop it, set its data directory aside, and use \"cluster join\".\n"
			}
			return t.printMessage(command, text, answer, replica)
		},
	}
}

func (t *tree) joinCommand() *cobra.Command {
	return &cobra.Command{
		Use:         "join HOST:PORT",
		Annotations: map[string]string{aboutTheReplica: ""},
		Short:       "Join this replica to a cluster",
		Long: "Join the replica at --server to the cluster of the member whose cluster port is HOST:PORT. " +
			"The new member has no vote at first; the command shows its progress and returns when it votes, " +
			"or when an operator demotes it. " + longLimit + " If that ends first, the exit code is 3, " +
			"and the replica will vote later. You may repeat the command.",
		Args: exactly("HOST:PORT"),
		RunE: func(command *cobra.Command, args []string) error { return t.join(command, args[0]) },
	}
}

func (t *tree) join(command *cobra.Command, address string) error {
	var last *slimcppb.JoinProgress
	reached := &callProgress{}
	err := t.connect(command, defaultLongWait, "join "+address, func(ctx context.Context, c client) error {
		stream, err := c.Join(ctx, &slimcppb.JoinClusterRequest{Address: address})
		if err != nil {
			return err
		}
		return t.followJoin(command, stream, func(progress *slimcppb.JoinProgress) { last = progress })
	}, grpc.WithStatsHandler(observer(reached.note)))
	switch {
	case err != nil && last != nil && !last.GetDone():
		// Progress comes only from a replica that was taken in, so the wait for its vote has ended.
		return &exitError{ExitUnknownOutcome, fmt.Errorf("%s joined, does not vote yet; repeat the command to wait for it: %w", last.GetReplicaId(), err)}
	case err != nil && reached.unknown(err):
		return unknownOutcome(err)
	case err != nil || t.format.forPeople():
		return err
	}
	return t.printMessage(command, "", last, last.GetReplicaId())
}

// followJoin prints each step of a join, and counts down while the replica waits for its vote.
func (t *tree) followJoin(command *cobra.Command, stream grpc.ServerStreamingClient[slimcppb.JoinProgress], seen func(*slimcppb.JoinProgress)) error {
	stop := func() {}
	err := receive(stream, func(progress *slimcppb.JoinProgress) error {
		stop()
		seen(progress)
		if t.format.forPeople() {
			fmt.Fprintf(command.OutOrStdout(), "%s %s\n", printable(t.replicaText(progress.GetReplicaId())), printable(progress.GetLine()))
		}
		if progress.VoteInMs != nil {
			stop = showProgress(command, countdown(time.Duration(progress.GetVoteInMs())*time.Millisecond))
		}
		return nil
	})
	if stop(); errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// countdown is an estimate: the leader decides, by its own clock and configuration.
func countdown(wait time.Duration) func() string {
	end := time.Now().Add(wait)
	return func() string {
		if left := time.Until(end).Round(time.Second); left > 0 {
			return fmt.Sprintf("Votes in about %v", left)
		}
		return "Waiting for the leader to give it a vote"
	}
}

func (t *tree) leaveCommand() *cobra.Command {
	return &cobra.Command{
		Use:         "leave",
		Annotations: map[string]string{aboutTheReplica: ""},
		Short:       "Remove this replica from its cluster for good",
		Long: "Remove the replica at --server from its cluster for good: its process ends, and it joins again only with a new data directory. " +
			"A leader transfers the leadership first.",
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			answer, err := submit(t, command, "leave", &slimcppb.LeaveRequest{}, client.Leave)
			if err != nil {
				return err
			}
			return t.printMessage(command, fmt.Sprintf("Replica %s has left the cluster\n", t.replicaText(answer.GetReplicaId())), answer, answer.GetReplicaId())
		},
	}
}

// replicaCommand makes a command that does something to one member.
func (t *tree) replicaCommand(verb, short, long string, run func(*cobra.Command, string) error) *cobra.Command {
	command := verbCommand(verb+" REPLICA", short, func(command *cobra.Command, args []string) error { return run(command, args[0]) }, t.replicaNames)
	command.Long = short + ". REPLICA is a name, or an id if several members have that name. " + long
	return command
}

func (t *tree) removeReplicaCommand() *cobra.Command {
	return t.replicaCommand("remove", "Remove a member from the cluster for good",
		"Its id never joins again; its process ends if it runs. A leader transfers the leadership first. "+
			"You may repeat the command; use the id if a replica of the same name may have joined since.",
		t.removeReplica)
}

// removeReplica asks for the member by its id: by its name a repetition could remove
// another one that has joined under it since.
func (t *tree) removeReplica(command *cobra.Command, replica string) error {
	answer, err := t.clusterStatus(command, "remove "+replica)
	if err != nil {
		return err
	}
	id := replica // The leader judges a word that means no member, or several.
	meant := keep(answer.GetReplicas(), func(r *slimcppb.ReplicaStatus) bool { return r.GetName() == replica || r.GetReplicaId() == replica })
	if len(meant) == 1 {
		id = meant[0].GetReplicaId()
	}
	return commit(t, command, "remove "+id, &slimcppb.RemoveReplicaRequest{Replica: id}, client.RemoveReplica, "Replica '"+replica+"' is removed", replica)
}

func (t *tree) clusterStatus(command *cobra.Command, action string) (*slimcppb.ClusterStatusResponse, error) {
	return fetch(t, command, action, &slimcppb.ClusterStatusRequest{}, client.ClusterStatus)
}

func (t *tree) allowCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "allow NAME",
		Short: "Let a new replica join under the name of a removed one",
		Long: "Let a new replica join under the name of a removed one. With cluster.tls.peer_identity.mode \"require\" " +
			"a removed name cannot join, because the old certificate may still be valid. You may repeat the command.",
		Args: exactly("NAME"),
		RunE: func(command *cobra.Command, args []string) error {
			return commit(t, command, "allow "+args[0], &slimcppb.AllowReplicaRequest{Name: args[0]}, client.AllowReplica, "A new replica may join as '"+args[0]+"'", args[0])
		},
	}
}

func (t *tree) promoteCommand() *cobra.Command {
	return t.replicaCommand("promote", "Give a member a vote", "It must be healthy. You may repeat the command.",
		func(command *cobra.Command, replica string) error {
			return commit(t, command, "promote "+replica, &slimcppb.PromoteReplicaRequest{Replica: replica}, client.PromoteReplica, "Replica '"+replica+"' votes", replica)
		})
}

func (t *tree) demoteCommand() *cobra.Command {
	return t.replicaCommand("demote", "Take the vote of a member", "It keeps replicating, and gets no vote until it is promoted. A leader transfers the leadership first.",
		func(command *cobra.Command, replica string) error {
			sentence := "Replica '" + replica + "' demoted: it no longer votes"
			return commit(t, command, "demote "+replica, &slimcppb.DemoteReplicaRequest{Replica: replica}, client.DemoteReplica, sentence, replica)
		})
}

func (t *tree) transferCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "transfer-leader [REPLICA]",
		Short: "Transfer the leadership to another member",
		Long: "Transfer the leadership to the member named, by name or id, or to the one that is most up to date. " +
			"It must vote, be healthy and be up to date.",
		Args:              exactly("[REPLICA]"),
		ValidArgsFunction: positions(t.replicaNames),
		RunE: func(command *cobra.Command, args []string) error {
			request := &slimcppb.TransferLeadershipRequest{To: strings.Join(args, "")}
			answer, err := submit(t, command, "transfer-leader", request, client.TransferLeadership)
			if err != nil {
				return err
			}
			return t.printMessage(command, fmt.Sprintf("Replica %s leads\n", t.replicaText(answer.GetLeaderId())), answer, answer.GetLeaderId())
		},
	}
}

func (t *tree) finalizeCommand() *cobra.Command {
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
				if ahead, behind := schemaSides(members, answer.GetSchema()); len(ahead) > 0 && len(behind) > 0 {
					warn(command, "the upgrade is not finalized: first upgrade "+strings.Join(behind, ", "))
				}
			}
			return t.printMessage(command, fmt.Sprintf("Schema %d is active\n", answer.GetSchema()), answer, fmt.Sprint(answer.GetSchema()))
		},
	}
}
