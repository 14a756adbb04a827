package operator

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/internal/fleetdoc"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func (t *tree) auditCommand() *cobra.Command {
	list := listCommand("List the last thousand changes, the oldest first", t.listChanges)
	t.addSortFlag(list, changeColumns())
	return nounCommand(&cobra.Command{Use: "audit", Short: "Who changed what"}, list)
}

func changeColumns() []string {
	return []string{"TIME", "WHO", "PROOF", "FROM", "CHANGE", "RESULT", "INDEX", "REQUEST_ID"}
}

func (t *tree) listChanges(command *cobra.Command) error {
	answer, err := fetch(t, command, "list changes", &slimcppb.ListChangesRequest{}, client.ListChanges)
	if err != nil {
		return err
	}
	changes := answer.GetChanges()
	list := listing{
		heading: counted(len(changes), "change"),
		columns: changeColumns(),
		wide:    2,
		names:   mapped(changes, (*slimcppb.ChangeRecord).GetRequestId),
		key:     "changes",
		entries: messages(changes),
	}
	for _, change := range changes {
		from := change.GetCaller()
		subject, keys := from.GetSubject(), []string(nil)
		if from.GetAction() == fleetdoc.Action {
			subject, keys = fleetdoc.CutSummary(subject)
		}
		rows := [][]string{{
			time.Unix(0, change.GetTimeUnixNanos()).UTC().Format(time.RFC3339),
			orAbsent(from.GetIdentity()), orAbsent(from.GetProof()), orAbsent(from.GetAddress()),
			strings.TrimSpace(from.GetAction() + " " + subject),
			cmp.Or(change.GetErrorName(), "done"),
			strconv.FormatUint(change.GetIndex(), 10), orAbsent(change.GetRequestId()),
		}}
		for _, key := range keys {
			rows = append(rows, []string{"", "", "", "", "  " + key, "", "", ""})
		}
		list.addRows(rows)
	}
	return t.print(command, list)
}
