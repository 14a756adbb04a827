package cli

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/northbound/fleetdoc"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func (t *commandTree) auditCommand() *cobra.Command {
	list := listCommand("List the last thousand changes, the oldest first", t.listChanges)
	t.addSortFlag(list, changeListing())
	return nounCommand(&cobra.Command{Use: "audit", Short: "Who changed what"}, list)
}

func changeListing() listing {
	return listing{documentKey: "changes", columns: "TIME WHO PROOF FROM CHANGE RESULT INDEX REQUEST_ID", wideColumns: "PROOF FROM INDEX REQUEST_ID"}
}

func (t *commandTree) listChanges(command *cobra.Command) error {
	answer, err := fetch(t, command, "list changes", &slimcppb.ListChangesRequest{}, client.ListChanges)
	if err != nil {
		return err
	}
	list := changeListing()
	list.heading = countText(len(answer.GetChanges()), "change")
	for _, change := range answer.GetChanges() {
		from := change.GetCaller()
		who, subject, keys := orAbsent(from.GetIdentity()), from.GetSubject(), []string(nil)
		if name := t.replicaLabel(who); from.GetProof() == "replica" {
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
	return t.print(command, list)
}
