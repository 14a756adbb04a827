package cli

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/northbound/fleetdoc"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func auditCommand(c *Client, printer *Printer) *cobra.Command {
	l := newLister(c, printer)
	list := l.stateCommand("List the last thousand changes, the oldest first", func(command *cobra.Command) error {
		return listChanges(l, command)
	})
	l.addSortFlag(list, changeListing())
	return nounCommand(&cobra.Command{Use: "audit", Short: "Who changed what"}, list)
}

func changeListing() listing {
	return listing{documentKey: "changes", columns: "TIME WHO PROOF FROM CHANGE RESULT INDEX REQUEST_ID", wideColumns: "PROOF FROM INDEX REQUEST_ID"}
}

func listChanges(l *lister, command *cobra.Command) error {
	answer, err := l.client.Fetch(command, "list changes", &slimcppb.ListChangesRequest{}, API.ListChanges)
	if err != nil {
		return err
	}
	list := changeListing()
	list.heading = countText(len(answer.GetChanges()), "change")
	for _, change := range answer.GetChanges() {
		from := change.GetCaller()
		who, subject, keys := orAbsent(from.GetIdentity()), from.GetSubject(), []string(nil)
		if name := replicaLabel(l.printer, who); from.GetProof() == "replica" {
			who, subject = name, strings.ReplaceAll(subject, who, name)
		}
		if from.GetAction() == fleetdoc.AuditAction {
			subject, keys = fleetdoc.CutSummary(subject)
		}
		added := list.add(change, nanosText(change.GetTimeUnixNanos()), who, orAbsent(from.GetProof()), orAbsent(from.GetAddress()),
			strings.TrimSpace(from.GetAction()+" "+subject), cmp.Or(change.GetErrorName(), "done"),
			strconv.FormatUint(change.GetIndex(), 10), orAbsent(change.GetRequestId()))
		added.name = change.GetRequestId()
		for _, key := range keys {
			added.rows = append(added.rows, []string{"", "", "", "", "  " + key, "", "", ""})
		}
	}
	return l.print(command, list)
}
