package cli

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/northbound/diagnose"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// briefItems is how many links and names of a node are shown without --verbose.
const briefItems = 20

// nodeIDCommand makes a command that takes the id of a node.
func nodeIDCommand(c *client.Client, verb, short string, run func(*cobra.Command, string) error) *cobra.Command {
	return verbCommand(verb+" ID", short, func(command *cobra.Command, args []string) error { return run(command, args[0]) }, nodeNames(c))
}

// nodeReport formats the text of "node show".
type nodeReport struct {
	printer *output.Printer
	verbose verboseFlag
}

func showNodeCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	r := &nodeReport{printer: printer}
	const short = "Show a node's replica, endpoints, links, names and last events"
	command := nodeIDCommand(c, "show", short, func(command *cobra.Command, id string) error {
		info, err := c.Fetch(command, "show node", &slimcppb.GetNodeRequest{NodeId: id}, client.API.GetNode)
		if err != nil {
			return err
		}
		return printer.Message(command, r.text(info), info, info.GetNodeId())
	})
	r.verbose.define(command, fmt.Sprintf("list more than %d links and names, and the details of findings", briefItems))
	client.AddStaleFlag(command)
	return command
}

func (r *nodeReport) text(info *slimcppb.NodeInfo) string {
	var facts []string
	fact := func(label, value string) {
		if value != "" {
			facts = append(facts, fmt.Sprintf("%-11s %s", label+":", value))
		}
	}
	fact("Group", info.GetGroup())
	fact("State", info.GetState()+" since "+agoText(info.GetSinceUnixNanos()))
	findings := ""
	if all := info.GetFindings(); len(all) > 0 {
		findings = "\n" + output.Indented(fmt.Sprintf("Findings: %d", len(all)), findingLines(all, r.verbose.isOn(r.printer)))
	} else {
		fact("Problem", info.GetProblem())
	}
	if info.GetAddress() != "" {
		fact("Replica", info.GetReplica()+", from "+info.GetAddress())
	} else {
		fact("Replica", info.GetReplica())
	}
	if version := diagnose.SidecarVersion(info.GetHeld(), info.GetSidecar()); version != "" {
		fact("Sidecar", "yes, version "+version)
	}
	if first := info.GetFirstSeenUnixNanos(); first != 0 {
		fact("First seen", agoText(first))
	}
	if drain := info.GetDrain(); drain != nil {
		progress := fmt.Sprintf("%s to move, %d must stay", output.CountText(int(drain.GetMoving()), "link"), drain.GetStaying())
		if drain.GetBypassed() {
			progress = "it keeps its links, and routes lead around it"
		}
		fact("Drained", "since "+agoText(drain.GetSinceUnixNanos())+"; "+progress)
		fact("Waits for", drain.GetWaitsFor())
		fact("But", drain.GetHarm())
	}
	if info.Aside != nil {
		fact("Aside", strings.ToLower(output.EnumText(info.GetAside())))
	}
	refusals := ""
	if info.GetRefusalCount() > 0 {
		refusals = r.formatSection("Refusals", info.GetRefusals(), info.GetRefusalCount())
	}
	return output.Indented("Node "+info.GetNodeId(), facts) + findings +
		r.formatSection("Endpoints", xslices.Map(info.GetEndpoints(), endpointText), uint64(len(info.GetEndpoints()))) +
		r.formatSection("Links", xslices.Map(info.GetLinks(), r.linkText), info.GetLinkCount()) +
		r.formatSection("Names", info.GetNames(), info.GetNameCount()) + refusals +
		r.formatSection("Last events", xslices.Map(info.GetEvents(), r.eventText), uint64(len(info.GetEvents())))
}

// formatSection formats one section of "node show": a heading with the total number of items, and their
// lines. Without verbose output it shows at most briefItems lines. Omitted items are summarised as "and
// N more".
func (r *nodeReport) formatSection(heading string, lines []string, total uint64) string {
	if !r.verbose.isOn(r.printer) {
		lines = lines[:min(len(lines), briefItems)]
	}
	if shown := uint64(len(lines)); total > shown {
		lines = append(lines[:shown:shown], fmt.Sprintf("and %d more", total-shown))
	}
	return "\n" + output.Indented(fmt.Sprintf("%s: %d", heading, total), lines)
}

func endpointText(detail *slimcppb.ConnectionDetail) string {
	words := []string{detail.GetEndpoint(), "not for other groups"}
	if external := detail.GetExternalEndpoint(); external != "" {
		words[1] = "for other groups " + external
	}
	if detail.GetMtls() {
		words = append(words, "mTLS")
	} else if detail.GetTlsRequired() {
		words = append(words, "TLS")
	}
	if method := detail.GetAuthMethod(); method != slimcppb.AuthMethod_AUTH_METHOD_NONE {
		words = append(words, "authentication "+output.EnumText(method))
	}
	return strings.Join(words, ", ")
}

func (r *nodeReport) linkText(link *slimcppb.NodeLink) string {
	peer := cmp.Or(link.GetPeerNodeId(), "group "+link.GetPeerGroup())
	direction := "from " + peer
	if link.GetOutgoing() {
		direction = "to " + peer + " at " + link.GetEndpoint()
	}
	text := r.printer.OnlyWide("%s ", link.GetLinkId()) + link.GetStatus() + " " + direction
	if detail := link.GetDetail(); detail != "" {
		text += ": " + detail
	}
	if why := link.GetStays(); why != "" {
		text += "; stays: " + why
	}
	return text
}

// agoText formats a Unix time in nanoseconds, followed by its age.
func agoText(nanos int64) string {
	if nanos == 0 {
		return "an unknown time"
	}
	return fmt.Sprintf("%s (%v ago)", output.NanosText(nanos), max(time.Since(time.Unix(0, nanos)), 0).Round(time.Second))
}

func (r *nodeReport) eventText(event *slimcppb.Event) string {
	return strings.TrimSpace(strings.Join(eventRow(r.printer, event), " "))
}
