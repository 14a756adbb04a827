package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// drainWait is the default timeout of "node drain".
const drainWait = 10 * time.Minute

func (t *commandTree) drainCommand() *cobra.Command {
	var detach bool
	command := t.nodeIDCommand("drain", "Move a node's links to its peers, or a hub's routes to another hub, so that it can be stopped", func(command *cobra.Command, id string) error {
		answer, err := submit(t, command, "drain node", &slimcppb.DrainNodeRequest{NodeId: id}, client.DrainNode)
		switch {
		case err != nil:
			return err
		case detach:
			return t.printMessage(command, fmt.Sprintf("Node %s is being drained; \"node show\" tells how far\n", printable(id)), answer, id)
		}
		info, err := t.awaitDrain(command, id)
		if err != nil {
			return fmt.Errorf("%w (the drain goes on)", err)
		}
		return t.printDrain(command, info)
	})
	command.Long = command.Short + ".\n\n" +
		"The links move one at a time, and the node gets no new ones while a peer can take them. Its applications keep their names. " +
		"A hub whose nodes are all drained keeps its links, and routes lead around it wherever they can. " +
		"The node stays drained until \"node undrain\", also if the node or the cluster restarts.\n\n" +
		"The command returns when no link is left, or when the neighbours of a hub have their new routes. " +
		"It says why if a link must stay, or if a stop would separate groups or lose a service. --" + timeoutFlag + " limits the wait (10m if it is not given); " +
		"neither its end nor Ctrl-C stops the drain.\n\n" +
		"Exit codes: 0 the node can stop, 1 failed or no answer, 2 usage, 3 the outcome is not known, 4 it is still needed."
	command.Flags().BoolVar(&detach, "detach", false, "return at once, without waiting for the links")
	return command
}

// awaitDrain polls a draining node until none of its links is left to move, or until the timeout. It
// returns the node's last state.
func (t *commandTree) awaitDrain(command *cobra.Command, id string) (info *slimcppb.NodeInfo, err error) {
	var left, most atomic.Uint64
	defer showProgress(command, func() string {
		return fmt.Sprintf("Draining: %d of %d links moved", most.Load()-min(left.Load(), most.Load()), most.Load())
	})()
	info, _, err = pollServers(t, command, drainWait, "wait for the drain", func(ctx context.Context, c client) (*slimcppb.NodeInfo, error) {
		info, err := c.GetNode(ctx, &slimcppb.GetNodeRequest{NodeId: id})
		if err == nil {
			left.Store(info.GetDrain().GetMoving())
			most.Store(max(most.Load(), left.Load()))
		}
		return info, err
	}, func(info *slimcppb.NodeInfo) bool { return info != nil && info.GetDrain().GetMoving() == 0 })
	return info, err
}

func (t *commandTree) printDrain(command *cobra.Command, info *slimcppb.NodeInfo) error {
	drain, id := info.GetDrain(), info.GetNodeId()
	if drain.GetBypassed() {
		return t.printBypass(command, info)
	}
	var lines []string
	if harm := drain.GetHarm(); harm != "" {
		lines = append(lines, harm)
	}
	for _, link := range info.GetLinks() {
		if why := link.GetStays(); why != "" {
			lines = append(lines, fmt.Sprintf("the link with group %s stays: %s", link.GetPeerGroup(), why))
		}
	}
	var problem string
	switch {
	case drain == nil:
		return errors.New("node " + id + " was undrained or evicted meanwhile")
	case drain.GetMoving() > 0:
		problem = countText(int(drain.GetMoving()), "link") + " not moved yet; the drain goes on"
		lines = append(lines, filterSlice([]string{drain.GetWaitsFor(), info.GetProblem()}, func(line string) bool { return line != "" })...)
	case drain.GetStaying() > 0:
		problem = countText(int(drain.GetStaying()), "link") + " must stay"
	default:
		return t.printVerdict(command, true, "Node "+id+" is drained: no link is left", append(lines, remainingNamesNote(info)...), info, id)
	}
	return cmp.Or(t.printVerdict(command, false, "Node "+id+" is still a gateway", lines, info, id), notConverged(problem))
}

// printBypass prints the result of draining a hub that keeps its links while routes lead around it.
func (t *commandTree) printBypass(command *cobra.Command, info *slimcppb.NodeInfo) error {
	drain, id := info.GetDrain(), info.GetNodeId()
	var problem string
	switch {
	case drain.GetMoving() > 0:
		problem = countText(int(drain.GetMoving()), "neighbour") + " without the new routes; the drain goes on"
	case drain.GetHarm() != "":
		problem = "the node is still needed"
	default:
		return t.printVerdict(command, true, "Node "+id+" is drained: routes lead around it", remainingNamesNote(info), info, id)
	}
	lines := filterSlice([]string{drain.GetWaitsFor(), drain.GetHarm()}, func(line string) bool { return line != "" })
	return cmp.Or(t.printVerdict(command, false, "Node "+id+" cannot stop yet", lines, info, id), notConverged(problem))
}

func remainingNamesNote(info *slimcppb.NodeInfo) []string {
	if info.GetNameCount() == 0 {
		return nil
	}
	return []string{"its applications still announce " + countText(int(info.GetNameCount()), "name") + ", which go when it stops; until then they also get new sessions"}
}

func (t *commandTree) undrainCommand() *cobra.Command {
	return t.nodeIDCommand("undrain", "Let a node that is drained or held down get new links and routes again; no link moves back", func(command *cobra.Command, id string) error {
		answer, err := submit(t, command, "undrain node", &slimcppb.UndrainNodeRequest{NodeId: id}, client.UndrainNode)
		if err != nil {
			return err
		}
		result := " is no longer drained"
		if !answer.GetChanged() {
			result = " is not drained"
		}
		return t.printMessage(command, indented("Node "+id+result, nil), answer, id)
	})
}

func (t *commandTree) forgetNodeCommand() *cobra.Command {
	return t.nodeIDCommand("forget", "Drop the record of a node that will not return", func(command *cobra.Command, id string) error {
		return submitAndPrint(t, command, "forget node", &slimcppb.ForgetNodeRequest{NodeId: id}, client.ForgetNode, "Node "+id+" forgotten", id)
	})
}

func (t *commandTree) forgetGroupCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "forget NAME",
		Short: "Drop the records of a group that will not return",
		Long: "Drop the records of a group that will not return: its nodes, and its links in a topology that commands manage. " +
			"No node of it may be connected. Its secret stays; \"group remove\" drops that.",
		Args: namedArgs("NAME"), ValidArgsFunction: completeArgs(t.groupNames),
		RunE: func(command *cobra.Command, args []string) error {
			answer, err := submit(t, command, "forget group", &slimcppb.ForgetGroupRequest{Group: args[0]}, client.ForgetGroup)
			if err != nil {
				return err
			}
			heading := fmt.Sprintf("Group %s forgotten, with %s and %s of the topology",
				args[0], countText(int(answer.GetNodes()), "node"), countText(int(answer.GetTopologyLinks()), "link"))
			return t.printMessage(command, indented(heading, answer.GetNotes()), answer, args[0])
		},
	}
}
