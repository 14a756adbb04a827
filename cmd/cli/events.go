package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// defaultEvents is how many events are shown without --limit and --since.
const defaultEvents = 100

func eventKinds() []string { return []string{"node", "link", "name", "cluster"} }

func eventStates() []string {
	return strings.Fields("CONNECTED SILENT DISCONNECTED DEPARTED LEAVING REMOVED PENDING CONNECTING APPLIED FAILED DELETED ANNOUNCED REFUSED HELD_BACK MEMBER DEMOTED ELECTED CHANGED MOVED")
}

func eventsCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	l, request := newLister(c, printer), &slimcppb.ListEventsRequest{}
	var since string
	var kinds []string
	command := &cobra.Command{
		Use:   "events",
		Short: "List what has happened to nodes, links, names and replicas",
		Long: "List what has happened to nodes, links, names and replicas, the oldest first. An event must pass every filter.\n\n" +
			"Each replica keeps some 25,000 events in memory. \"monitor\" follows new ones.",
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			if err := parseEventFilters(request, since, kinds); err != nil {
				return err
			}
			if since == "" && !command.Flags().Changed("limit") {
				request.Limit = defaultEvents
			}
			return listEvents(l, command, request)
		},
	}
	flags := command.Flags()
	flags.StringVar(&since, "since", "", "only those since this `time`: an age such as 10m, or 2026-01-02T15:04:05Z")
	flags.StringSliceVar(&kinds, "kind", nil, "only these `kinds`: "+strings.Join(eventKinds(), ", "))
	flags.StringArrayVarP(&request.Groups, groupFlag, "g", nil, "only those of this `group`; given twice, those that concern both, such as their link")
	flags.StringVarP(&request.NodeId, "node", "n", "", "only those of this `node`, its links and its names")
	flags.StringVar(&request.Name, "name", "", "only those of names with this `prefix`")
	flags.StringVar(&request.State, "state", "", "only those with this `state`, such as FAILED")
	flags.Uint32Var(&request.Limit, "limit", 0, fmt.Sprintf("the newest so many, 0 for as many as fit into 2 MiB; without --since the default is %d", defaultEvents))
	cmdline.CompleteFlag(command, "since", cobra.FixedCompletions([]string{"10m", "1h", "1d"}, cobra.ShellCompDirectiveNoFileComp))
	cmdline.CompleteFlag(command, "kind", cobra.FixedCompletions(eventKinds(), cobra.ShellCompDirectiveNoFileComp))
	cmdline.CompleteFlag(command, "state", cobra.FixedCompletions(eventStates(), cobra.ShellCompDirectiveNoFileComp))
	cmdline.CompleteFlag(command, groupFlag, completeWith(groupNames(c)))
	cmdline.CompleteFlag(command, "node", completeWith(nodeNames(c)))
	cmdline.CompleteFlag(command, "name", completeWith(serviceNames(c)))
	l.addSortFlag(command, eventListing())
	client.AddStaleFlag(command)
	return command
}

// parseEventFilters parses --since and --kind into the request, and validates --state.
func parseEventFilters(request *slimcppb.ListEventsRequest, since string, kinds []string) error {
	if state := request.GetState(); state != "" && !slices.Contains(eventStates(), strings.ToUpper(state)) {
		return exit.UsageErrorf("--state %q: accepted are %s", state, strings.Join(eventStates(), ", "))
	}
	for _, kind := range slices.Compact(slices.Sorted(slices.Values(xslices.Map(kinds, strings.ToLower)))) {
		if !slices.Contains(eventKinds(), kind) {
			return exit.UsageErrorf("--kind %q: accepted are %s", kind, strings.Join(eventKinds(), ", "))
		}
		request.Kinds = append(request.Kinds, slimcppb.EventKind(slimcppb.EventKind_value["EVENT_KIND_"+strings.ToUpper(kind)]))
	}
	if since == "" {
		return nil
	}
	at, err := time.Parse(time.RFC3339, since)
	if age, ageErr := cmdline.ParseDuration(since); ageErr == nil {
		at, err = time.Now().Add(-age), nil
	}
	if err != nil {
		return exit.UsageErrorf("--since %q: accepted are an age such as 10m or 1h30m, and a time such as 2026-01-02T15:04:05Z", since)
	}
	request.SinceUnixNanos = max(0, int64(at.Sub(time.Unix(0, 0)))) // Sub saturates, whereas UnixNano would overflow.
	return nil
}

func eventListing() output.Listing {
	return output.Listing{DocumentKey: "events", Columns: "TIME KIND ID STATE DETAIL"}
}

// eventRow returns the table cells of an event. It names a link by its groups and a replica by its
// name, but with -o wide by their ids.
func eventRow(printer *output.Printer, event *slimcppb.Event) []string {
	id, detail := event.GetId(), event.GetDetail()
	groups := event.GetGroups()
	if event.GetKind() == slimcppb.EventKind_EVENT_KIND_LINK && len(groups) >= 2 && printer.Format == output.Table {
		id, detail = pairText(groups[0], groups[1]), cmp.Or(detail, "an ended link's record; a newer link may be up") // Only a REMOVED event has no detail, so the default text describes a removal.
	} else if event.GetKind() == slimcppb.EventKind_EVENT_KIND_CLUSTER {
		id = replicaLabel(printer, id)
	}
	kind := strings.ToLower(output.EnumText(event.GetKind()))
	return []string{output.NanosText(event.GetTimeUnixNanos()), kind, id, event.GetState(), detail}
}

func listEvents(l *lister, command *cobra.Command, request *slimcppb.ListEventsRequest) error {
	answer, err := l.client.Fetch(command, "list events", request, client.API.ListEvents)
	if err != nil {
		return err
	}
	events := answer.GetEvents()
	asked := command.Flags().Changed("limit") && len(events) == int(request.GetLimit())
	if total := answer.GetTotal(); total > uint64(len(events)) && !asked {
		fmt.Fprintf(command.ErrOrStderr(), "Warning: these are the newest %d of %d events; see --limit and the filters\n", len(events), total)
	}
	list := eventListing()
	list.Heading = output.CountText(len(events), "event")
	if kept := answer.GetKeptSinceUnixNanos(); kept > request.GetSinceUnixNanos() {
		list.Heading += "; this replica has kept them since " + output.NanosText(kept) + ", and has none from before"
		if !l.printer.Format.IsHumanReadable() {
			output.Warn(command, "this replica has no events from before "+output.NanosText(kept))
		}
	}
	for _, event := range events {
		list.Add(event, eventRow(l.printer, event)...).Name = event.GetId()
	}
	return l.print(command, list)
}
