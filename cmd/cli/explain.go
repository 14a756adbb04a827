package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// explainer has what "explain link" and "explain route" share.
type explainer struct {
	client  *client.Client
	printer *output.Printer
	verbose verboseFlag
}

func explainCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	e := &explainer{client: c, printer: printer}
	link := verbCommand("link GROUP_A GROUP_B", "Say why two groups are linked, or what is in the way", func(command *cobra.Command, args []string) error {
		subject := "Link " + pairText(args[0], args[1])
		return e.run(command, subject, &slimcppb.ExplainLinkRequest{GroupA: args[0], GroupB: args[1]}, client.API.ExplainLink)
	}, groupNames(c), groupNames(c))
	var caller string
	route := &cobra.Command{
		Use:   "route NAME GROUP",
		Short: "Say how messages for a name go from a group, or what is in the way",
		Long: "Say how messages for a name go from a group, or what is in the way. " +
			"NAME has three parts, such as acme/shop/cart, and stands for all instances of that service. " +
			"To ask about one instance, add its id as a fourth part, as \"name list -o wide\" prints it. " +
			"GROUP may also be a node, such as berlin/node-1.",
		Args: cmdline.NamedArgs("NAME GROUP"),
		RunE: func(command *cobra.Command, args []string) error {
			subject := "Route to " + args[0] + " from group " + args[1]
			if strings.Contains(args[1], "/") {
				subject = "Route to " + args[0] + " from node " + args[1]
			}
			return e.run(command, subject, &slimcppb.ExplainRouteRequest{Name: args[0], Group: args[1], Caller: caller}, client.API.ExplainRoute)
		},
	}
	route.Flags().StringVar(&caller, "caller", "", "the `name` of the application in GROUP that calls; the return path to it is checked too")
	cmdline.CompleteFlag(route, "caller", completeWith(serviceNames(c)))
	route.ValidArgsFunction = completeArgs(serviceNames(c), groupNames(c))
	for _, command := range []*cobra.Command{link, route} {
		client.AddStaleFlag(command)
		e.verbose.define(command, "also list history, other possible causes and each step of a path that fails")
	}
	return nounCommand(&cobra.Command{
		Use: "explain", Short: "Why a link or a route exists, or does not",
		Long: "Why a link or a route exists, or does not.\n\nExit codes: 0 it works, 1 no answer, 2 usage, 4 it does not work or cannot be verified, or two groups have no link of their own.",
	}, link, route)
}

func (e *explainer) run[Request any](
	command *cobra.Command, subject string, request *Request, call client.UnaryMethod[Request, slimcppb.Explanation],
) error {
	answer, err := e.client.Fetch(command, "explain", request, call)
	if err != nil {
		return err
	}
	verdict, through := " does not work", answer.GetThrough()
	lines := traceLines(answer.GetFindings(), answer.GetOutline(), answer.GetLines(), e.verbose.isOn(e.printer))
	switch {
	case through != "":
		verdict, lines = " does not exist and is not needed: messages go through "+through, answer.GetLines()
	case answer.GetWorks():
		verdict, lines = " works", answer.GetLines()
	case answer.GetImpact() == slimcppb.Impact_IMPACT_UNKNOWN:
		verdict = " cannot be verified"
	}
	heading, code := subject+verdict, reasonText(answer.GetReason())
	if code != "" {
		heading += " [" + code + "]"
	}
	err = e.printer.Verdict(command, answer.GetWorks() || through != "", heading, lines, answer, code)
	if through != "" {
		verdict = " does not exist"
	}
	if err == nil && !answer.GetWorks() {
		return exit.NotConvergedError(subject + verdict)
	}
	return err
}

// pairText names an undirected link of two groups.
func pairText(a, b string) string { return a + "↔" + b }
