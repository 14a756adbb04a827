package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// mainRecordKinds are the kinds of records whose counts are shown without -o wide.
var mainRecordKinds = []string{"nodes", "links", "names", "segments", "secrets"}

// sourceHelp says in the help of a command where it can read a snapshot from.
const sourceHelp = "FILE may be a pipe, \"-\" for standard input, or a URL. " +
	"s3://BUCKET/PATH is the newest snapshot that a replica has uploaded there; " +
	"if that path has several clusters or histories, name one object. " + bucketHelp

func snapshotCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	return nounCommand(&cobra.Command{Use: "snapshot", Short: "The state of the cluster as a file"},
		snapshotSaveCommand(c, printer), snapshotListCommand(c, printer), snapshotInspectCommand(c, printer),
		snapshotRestoreCommand(c, printer), archiveCommand())
}

func snapshotInspectCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	inspect := &cobra.Command{
		Use:   "inspect FILE",
		Short: "Check a saved state and say what it holds",
		Long: "Check a saved state as a restore does, and say what it holds, or all that is wrong with it. " +
			"It asks no control plane, so it does not check what a restore compares with the cluster. " + sourceHelp,
		Args: cmdline.NamedArgs("FILE"),
		RunE: func(command *cobra.Command, args []string) error {
			file, err := openSnapshot(c, command, args[0])
			if err == nil {
				defer file.close()
			}
			if wrong := (*fsm.StateError)(nil); errors.As(err, &wrong) {
				for _, problem := range wrong.Problems {
					fmt.Fprintln(command.ErrOrStderr(), output.Printable(problem))
				}
				return fmt.Errorf("%s: %w: %d problems", file.name(), fsm.ErrSnapshot, len(wrong.Problems))
			}
			if err != nil {
				return err
			}
			return printSnapshot(printer, command, file.source, "Snapshot "+file.name(), snapshotInfoProto(file.info))
		},
	}
	return withBucketFlags(inspect)
}

func snapshotInfoProto(info fsm.SnapshotInfo) *slimcppb.SnapshotInfo {
	message := &slimcppb.SnapshotInfo{
		ClusterId: info.ClusterID, Generation: info.Generation, Index: info.Index, Term: info.Term, Schema: info.Schema,
	}
	if !info.Clock.IsZero() {
		message.TimeUnixNanos = info.Clock.UnixNano()
	}
	if info.Distrusted != "" {
		message.Warning = new(fmt.Sprintf("the replica did not use this state, so a restore needs --force: %.300s", info.Distrusted))
	} else if info.Schema > fsm.SchemaVersion {
		message.Warning = new(fmt.Sprintf("the snapshot has schema %d, and this program knows %d: only its checksums were checked, and a restore needs a newer slim-cp", info.Schema, fsm.SchemaVersion))
	}
	for _, kind := range slices.Concat(info.Records, info.Secrets) {
		message.Records = append(message.Records, &slimcppb.SnapshotRecords{Kind: kind.Kind, Count: uint64(kind.Count)})
	}
	return message
}

func warnOfSnapshot(command *cobra.Command, info *slimcppb.SnapshotInfo) {
	if info.GetWarning() != "" {
		output.Warn(command, strings.Split(info.GetWarning(), "\n")...)
	}
}

func printSnapshot(printer *output.Printer, command *cobra.Command, path, heading string, info *slimcppb.SnapshotInfo) error {
	warnOfSnapshot(command, info)
	return printer.Message(command, snapshotText(printer, heading, info), info, path)
}

func snapshotText(printer *output.Printer, heading string, info *slimcppb.SnapshotInfo) string {
	var records, keys []string
	for _, kind := range info.GetRecords() {
		switch count := fmt.Sprintf("%s: %d", kind.GetKind(), kind.GetCount()); {
		case kind.GetKind() != "secrets" && strings.Contains(kind.GetKind(), "secrets"): // Always show how the secrets are stored: a restore needs the keys of encrypted secrets, and the file lacks redacted ones.
			keys = append(keys, count)
		case printer.Format == output.Wide || slices.Contains(mainRecordKinds, kind.GetKind()):
			records = append(records, count)
		}
	}
	facts := []string{
		"cluster: " + output.OrAbsent(info.GetClusterId()),
		"last change: " + output.NanosText(info.GetTimeUnixNanos()),
		strings.Join(records, ", "),
	}
	text := output.Indented(heading, append(facts, keys...))
	text += printer.OnlyWide("  generation: %d, index: %d, term: %d, schema: %d\n",
		info.GetGeneration(), info.GetIndex(), info.GetTerm(), info.GetSchema())
	return text + replacedStateText(info.GetReplaced())
}

// replacedStateText says where the state before a restore is. It returns "" for nil.
func replacedStateText(replaced *slimcppb.ReplacedState) string {
	if replaced == nil {
		return ""
	}
	var places []string
	if replaced.GetFile() != "" {
		places = append(places, replaced.GetFile()+" on "+replaced.GetReplica())
	}
	if replaced.GetUrl() != "" {
		places = append(places, replaced.GetUrl()+" once it is uploaded")
	}
	text := ""
	if replaced.GetProblem() != "" {
		text = output.Printable("The state before the restore is in no file: "+replaced.GetProblem()) + "\n"
	}
	if len(places) > 0 {
		text += output.Indented("To undo this, restore", places)
	}
	return text
}
