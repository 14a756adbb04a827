package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/dev/devsocket"
	"github.com/slim-cp/slim-cp/internal/simulator/fleetcontrol"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// pollInterval is the minimum interval between two polls of "ctl matrix --wait".
	pollInterval = 200 * time.Millisecond
	// pollDelayFactor throttles polling: the next poll waits at least this many times as long as the
	// last one took, which leaves the CPUs to the nodes.
	pollDelayFactor = 3
	// requestTimeout bounds one request; the matrix of a thousand nodes takes a
	// while.
	requestTimeout = 2 * time.Minute
)

// errIncomplete means that the delivery matrix, which records where each group's messages arrive, has defects.
var errIncomplete = errors.New("the delivery matrix is not complete")

func newCtlCommand() *cobra.Command {
	client := &controlClient{}
	command := &cobra.Command{
		Use:   "ctl",
		Short: "Drive and check a running fleet",
	}
	command.PersistentFlags().StringVar(&client.socket, "control", "", "unix socket of the fleet")
	command.AddCommand(
		client.nodeActionCommand("kill NODE", "End a node's process as SIGKILL does", cobra.ExactArgs(1)),
		client.nodeActionCommand("start NODE", "Start a killed node", cobra.ExactArgs(1)),
		client.nodeActionCommand("announce NODE NAME", "Add an application with a name, a/b/c or a/b/c/UUID", cobra.ExactArgs(2)),
		client.nodeActionCommand("withdraw NODE NAME", "End an application with a name", cobra.ExactArgs(2)),
		client.nodesCommand(),
		client.matrixCommand(),
	)
	return command
}

// controlClient sends HTTP requests to the control socket of a running "slim-node fleet".
type controlClient struct {
	socket string
}

// call makes one request and decodes the answer.
func (c *controlClient) call(ctx context.Context, method, path string, form url.Values, into any) error {
	if c.socket == "" {
		return errors.New("--control is empty: want the unix socket of a fleet")
	}
	return devsocket.Call(ctx, c.socket, requestTimeout, method, path+"?"+form.Encode(), into)
}

func (c *controlClient) nodeActionCommand(use, short string, args cobra.PositionalArgs) *cobra.Command {
	return &cobra.Command{
		Use:   use,
		Short: short,
		Args:  args,
		RunE: func(command *cobra.Command, args []string) error {
			form := url.Values{"node": {args[0]}}
			if len(args) > 1 {
				form.Set("name", args[1])
			}
			return c.call(command.Context(), http.MethodPost, "/"+command.Name(), form, new(struct{}))
		},
	}
}

func (c *controlClient) nodesCommand() *cobra.Command {
	var output string
	command := &cobra.Command{
		Use:   "nodes",
		Short: "List the fleet's nodes; fails if one gave up on the control plane",
		Args:  cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			var nodes []fleetcontrol.NodeReport
			if err := c.call(command.Context(), http.MethodGet, "/nodes", nil, &nodes); err != nil {
				return err
			}
			if err := printReport(command.OutOrStdout(), output, nodes, printNodes); err != nil {
				return err
			}
			for _, node := range nodes {
				if node.GaveUp != "" {
					return fmt.Errorf("node %s gave up: %s", node.Node, node.GaveUp)
				}
			}
			return nil
		},
	}
	addOutputFlag(command, &output)
	return command
}

func (c *controlClient) matrixCommand() *cobra.Command {
	var output, senders string
	var wait time.Duration
	var sample uint
	command := &cobra.Command{
		Use:   "matrix",
		Short: "Show which groups reach which names; fails unless all is as it must be",
		Long: `Show, for each sending group (rows) and target group (columns), how many of the
target's names a message reaches exactly once, of how many. Fails unless every
name is reached exactly once from everywhere it must be, and from nowhere else.`,
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			if senders != "every" && senders != "one" {
				return fmt.Errorf(`--senders %q: want "every" or "one"`, senders)
			}
			report, err := c.waitMatrix(command.Context(), url.Values{"senders": {senders}, "sample": {fmt.Sprint(sample)}}, wait)
			if err != nil {
				return err
			}
			if err := printReport(command.OutOrStdout(), output, report, printMatrix); err != nil {
				return err
			}
			if report.Checked < report.Announced {
				command.PrintErrf("Checked %d of %d names; --sample 0 checks all.\n", report.Checked, report.Announced)
			}
			return matrixError(report)
		},
	}
	addOutputFlag(command, &output)
	command.Flags().StringVar(&senders, "senders", "every", `which nodes of a group send: "every" or "one"`)
	command.Flags().UintVar(&sample, "sample", 1000, "check at most this many names, drawn at random; 0: all")
	command.Flags().DurationVar(&wait, "wait", 0, "wait this long for the matrix to be complete")
	return command
}

// waitMatrix polls the delivery matrix until it is complete, a node has stopped reconnecting for good,
// or the wait is over. While some names fail, it polls only those names, and ends with one poll of the
// whole sample. It returns that last report, unless the sample has missed names that still fail.
func (c *controlClient) waitMatrix(ctx context.Context, form url.Values, wait time.Duration) (fleetcontrol.MatrixReport, error) {
	deadline := time.Now().Add(wait)
	repeated := fleetcontrol.MatrixReport{Complete: true} // the last report on only the failing names
	for {
		var report fleetcontrol.MatrixReport
		begun := time.Now()
		if err := c.call(ctx, http.MethodGet, "/matrix", form, &report); err != nil {
			return report, err
		}
		if report.Complete || len(report.GaveUp) > 0 || !time.Now().Add(pollInterval).Before(deadline) {
			switch {
			case form.Has("name"):
				repeated = report
				form.Del("name")
				continue
			case report.Complete && !repeated.Complete:
				return repeated, nil
			}
			return report, nil
		}
		form["name"] = report.Failing
		if !sleep.For(ctx, min(max(pollInterval, pollDelayFactor*time.Since(begun)), time.Until(deadline))) {
			return report, ctx.Err()
		}
	}
}

func matrixError(report fleetcontrol.MatrixReport) error {
	switch {
	case len(report.GaveUp) > 0:
		return fmt.Errorf("%d nodes gave up: %s", len(report.GaveUp), report.GaveUp[0])
	case !report.Complete:
		return fmt.Errorf("%w: %d defects", errIncomplete, report.Defects)
	}
	return nil
}

func addOutputFlag(command *cobra.Command, output *string) {
	command.Flags().StringVarP(output, "output", "o", "table", "table or json")
	command.PreRunE = func(*cobra.Command, []string) error {
		if *output != "table" && *output != "json" {
			return fmt.Errorf("--output %q: want table or json", *output)
		}
		return nil
	}
}

// printReport prints a report as JSON, or else as a table.
func printReport[T any](w io.Writer, output string, report T, table func(io.Writer, T) error) error {
	if output != "json" {
		return table(w, report)
	}
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	return encoder.Encode(report)
}

func printNodes(w io.Writer, nodes []fleetcontrol.NodeReport) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NODE\tPHASE\tNAMES\tLINKS\tROUTES")
	for _, node := range nodes {
		fmt.Fprintf(table, "%s\t%s\t%d\t%d\t%d\n", node.Node, node.Phase, node.Names, node.Links, node.Routes)
	}
	return table.Flush()
}

func printMatrix(w io.Writer, report fleetcontrol.MatrixReport) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "FROM")
	for _, group := range report.Groups {
		fmt.Fprintf(table, "\t%s", group)
	}
	from := ""
	for _, pair := range report.Pairs {
		if pair.From != from {
			from = pair.From
			fmt.Fprintf(table, "\n%s", from)
		}
		if pair.Delivered == 0 && pair.Expected == 0 {
			fmt.Fprint(table, "\t-")
			continue
		}
		fmt.Fprintf(table, "\t%d/%d", pair.Delivered, pair.Expected)
	}
	fmt.Fprintln(table)
	if err := table.Flush(); err != nil {
		return err
	}
	for _, defect := range report.Examples {
		fmt.Fprintln(w, defect)
	}
	if more := report.Defects - len(report.Examples); more > 0 {
		fmt.Fprintf(w, "... and %d more\n", more)
	}
	for _, lost := range report.GaveUp {
		fmt.Fprintf(w, "gave up: %s\n", lost)
	}
	return nil
}
