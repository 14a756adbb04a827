package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// pingTimeout is the default timeout of "ping". It covers the wait for routes, and a hundred messages
// that are all lost.
const pingTimeout = 30 * time.Second

// pinger is "ping".
type pinger struct {
	client  *client.Client
	printer *output.Printer
	verbose verboseFlag
}

func pingCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	p := &pinger{client: c, printer: printer}
	var names []string
	request := &slimcppb.PingRequest{}
	command := &cobra.Command{
		Use:   "ping FROM TO",
		Short: "Send real messages between two groups or nodes",
		Long: "Send real messages between two groups or nodes. At each end a sidecar acts as an application of its node for a moment. " +
			"The messages obey segments and rules for names.\n\n" +
			"Exit codes: 0 all were answered, 1 no answer or a node cannot take part, 2 usage, 4 a message was lost.",
		Args: cmdline.NamedArgs("FROM TO"), ValidArgsFunction: completeArgs(groupNames(c), groupNames(c)),
		RunE: func(command *cobra.Command, args []string) error {
			if request.From, request.To = args[0], args[1]; len(names) > 2 || request.Count == 0 {
				return exit.UsageErrorf("accepted are one or two of --name, and a --count from 1 to 100")
			}
			if len(names) > 0 {
				request.FromName, request.ToName = names[0], names[len(names)-1]
			}
			return p.run(command, request)
		},
	}
	command.Flags().StringArrayVar(&names, "name", nil, "the `name` of both applications; given twice, that at FROM and that at TO (default GROUP/slim-cp/ping)")
	command.Flags().Uint32Var(&request.Count, "count", 10, "how many messages are sent, 20 a second")
	p.verbose.define(command, "if messages are lost, also list each step in both directions")
	cmdline.CompleteFlag(command, "name", cobra.NoFileCompletions)
	return command
}

func (p *pinger) run(command *cobra.Command, request *slimcppb.PingRequest) error {
	var answer *slimcppb.PingResponse
	err := p.client.Connect(command, pingTimeout, "ping", func(ctx context.Context, api client.API) (err error) {
		answer, err = api.Ping(ctx, request)
		return err
	})
	if err != nil {
		return err
	}
	trips := slices.Sorted(slices.Values(answer.GetRoundTripsUs()))
	lost := int(answer.GetSent()) - len(trips)
	heading := fmt.Sprintf("Ping from %s to %s: %d of %d answered", answer.GetFromNode(), answer.GetToNode(), len(trips), answer.GetSent())
	var lines []string
	if n := len(trips); n > 0 {
		ms := func(at int) float64 { return float64(trips[at]) / 1000 }
		lines = append(lines, fmt.Sprintf("round trips: min %.1f ms, median %.1f ms, max %.1f ms", ms(0), ms(n/2), ms(n-1)))
	}
	lines = append(lines, traceLines(answer.GetFindings(), answer.GetOutline(), answer.GetLines(), p.verbose.isOn(p.printer))...)
	if err := p.printer.Verdict(command, lost == 0, heading, lines, answer); err != nil || lost == 0 {
		return err
	}
	return exit.NotConvergedError(fmt.Sprintf("%d of %d messages were lost", lost, answer.GetSent()))
}
