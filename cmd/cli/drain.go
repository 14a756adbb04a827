package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// drainWait is the default timeout of "node drain".
const drainWait = 10 * time.Minute

// nodeDrain is "node drain".
type nodeDrain struct {
	client  *client.Client
	printer *output.Printer
	detach  bool
}

func drainCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	d := &nodeDrain{client: c, printer: printer}
	const short = "Move a node's links to its peers, or a hub's routes to another hub, so that it can be stopped"
	command := nodeIDCommand(c, "drain", short, d.run)
	command.Long = command.Short + ".\n\n" +
		"The links move one at a time, and the node gets no new ones while a peer can take them. Its applications keep their names. " +
		"A hub whose nodes are all drained keeps its links, and routes lead around it wherever they can. " +
		"The node stays drained until \"node undrain\", also if the node or the cluster restarts.\n\n" +
		"The command returns when no link is left, or when the neighbours of a hub have their new routes. " +
		"It says why if a link must stay, or if a stop would separate groups or lose a service. " +
		"--" + client.TimeoutFlag + " limits the wait (10m if it is not given); " +
		"neither its end nor Ctrl-C stops the drain.\n\n" +
		"Exit codes: 0 the node can stop, 1 failed or no answer, 2 usage, 3 the outcome is not known, 4 it is still needed."
	command.Flags().BoolVar(&d.detach, "detach", false, "return at once, without waiting for the links")
	return command
}

func (d *nodeDrain) run(command *cobra.Command, id string) error {
	answer, err := d.client.Submit(command, "drain node", &slimcppb.DrainNodeRequest{NodeId: id}, client.API.DrainNode)
	switch {
	case err != nil:
		return err
	case d.detach:
		text := fmt.Sprintf("Node %s is being drained; \"node show\" tells how far\n", output.Printable(id))
		return d.printer.Message(command, text, withChanged(d.client, answer), id)
	}
	info, err := d.await(command, id)
	if err != nil {
		return fmt.Errorf("%w (the drain goes on)", err)
	}
	return d.print(command, info)
}

// await polls a draining node until none of its links is left to move, or until the timeout. It
// returns the node's last state.
func (d *nodeDrain) await(command *cobra.Command, id string) (info *slimcppb.NodeInfo, err error) {
	var left, most atomic.Uint64
	defer output.ShowProgress(command, func() string {
		return fmt.Sprintf("Draining: %d of %d links moved", most.Load()-min(left.Load(), most.Load()), most.Load())
	})()
	query := func(ctx context.Context, api client.API) (*slimcppb.NodeInfo, error) {
		info, err := api.GetNode(ctx, &slimcppb.GetNodeRequest{NodeId: id})
		if err == nil {
			left.Store(info.GetDrain().GetMoving())
			most.Store(max(most.Load(), left.Load()))
		}
		return info, err
	}
	hasMoved := func(info *slimcppb.NodeInfo) bool { return info != nil && info.GetDrain().GetMoving() == 0 }
	info, _, err = d.client.Poll(command, drainWait, "wait for the drain", query, hasMoved)
	return info, err
}

func (d *nodeDrain) print(command *cobra.Command, info *slimcppb.NodeInfo) error {
	drain, id := info.GetDrain(), info.GetNodeId()
	if drain.GetBypassed() {
		return d.printBypass(command, info)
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
		problem = output.CountText(int(drain.GetMoving()), "link") + " not moved yet; the drain goes on"
		lines = append(lines, xslices.Filter([]string{drain.GetWaitsFor(), info.GetProblem()}, func(line string) bool { return line != "" })...)
	case drain.GetStaying() > 0:
		problem = output.CountText(int(drain.GetStaying()), "link") + " must stay"
	default:
		return d.printVerdict(command, info, true, "is drained: no link is left", append(lines, remainingNamesNote(info)...))
	}
	return cmp.Or(d.printVerdict(command, info, false, "is still a gateway", lines), exit.NotConvergedError(problem))
}

// printBypass prints the result of draining a hub that keeps its links while routes lead around it.
func (d *nodeDrain) printBypass(command *cobra.Command, info *slimcppb.NodeInfo) error {
	drain := info.GetDrain()
	var problem string
	switch {
	case drain.GetMoving() > 0:
		problem = output.CountText(int(drain.GetMoving()), "neighbour") + " without the new routes; the drain goes on"
	case drain.GetHarm() != "":
		problem = "the node is still needed"
	default:
		return d.printVerdict(command, info, true, "is drained: routes lead around it", remainingNamesNote(info))
	}
	lines := xslices.Filter([]string{drain.GetWaitsFor(), drain.GetHarm()}, func(line string) bool { return line != "" })
	return cmp.Or(d.printVerdict(command, info, false, "cannot stop yet", lines), exit.NotConvergedError(problem))
}

// printVerdict prints a heading of the node's id and the verdict, followed by lines.
func (d *nodeDrain) printVerdict(command *cobra.Command, info *slimcppb.NodeInfo, canStop bool, verdict string, lines []string) error {
	id := info.GetNodeId()
	return d.printer.Verdict(command, canStop, "Node "+id+" "+verdict, lines, withChanged(d.client, info), id)
}

func remainingNamesNote(info *slimcppb.NodeInfo) []string {
	if info.GetNameCount() == 0 {
		return nil
	}
	names := output.CountText(int(info.GetNameCount()), "name")
	return []string{"its applications still announce " + names + ", which go when it stops; until then they also get new sessions"}
}

func undrainCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	const short = "Let a node that is drained or held down get new links and routes again; no link moves back"
	return nodeIDCommand(c, "undrain", short, func(command *cobra.Command, id string) error {
		answer, err := c.Submit(command, "undrain node", &slimcppb.UndrainNodeRequest{NodeId: id}, client.API.UndrainNode)
		if err != nil {
			return err
		}
		result := " is no longer drained"
		if !answer.GetChanged() {
			result = " is not drained"
		}
		return printer.Message(command, output.Indented("Node "+id+result, nil), withChanged(c, answer), id)
	})
}

func forgetNodeCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	return nodeIDCommand(c, "forget", "Drop the record of a node that will not return", func(command *cobra.Command, id string) error {
		request := &slimcppb.ForgetNodeRequest{NodeId: id}
		return submitAndPrint(c, printer, command, "forget node", request, client.API.ForgetNode, "Node "+id+" forgotten", id)
	})
}

func forgetGroupCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	return &cobra.Command{
		Use:   "forget NAME",
		Short: "Drop the records of a group that will not return",
		Long: "Drop the records of a group that will not return: its nodes, and its links in a topology that commands manage. " +
			"No node of it may be connected. Its secret stays; \"group remove\" drops that. " +
			"The command also ends the alerts about a group that is down for a planned time.",
		Args: cmdline.NamedArgs("NAME"), ValidArgsFunction: completeArgs(groupNames(c)),
		RunE: func(command *cobra.Command, args []string) error {
			answer, err := c.Submit(command, "forget group", &slimcppb.ForgetGroupRequest{Group: args[0]}, client.API.ForgetGroup)
			if err != nil {
				return err
			}
			heading := fmt.Sprintf("Group %s forgotten, with %s and %s of the topology",
				args[0], output.CountText(int(answer.GetNodes()), "node"), output.CountText(int(answer.GetTopologyLinks()), "link"))
			return printer.Message(command, output.Indented(heading, answer.GetNotes()), withChanged(c, answer), args[0])
		},
	}
}
