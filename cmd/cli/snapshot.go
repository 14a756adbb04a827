package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cluster/snapshotfile"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/server/backup/bucket"
)

// standardOutput is the FILE argument that writes a snapshot to standard output.
const standardOutput = "-"

// snapshotChunkBytes is how much of a snapshot file is sent in one message.
const snapshotChunkBytes = 256 << 10

// mainRecordKinds are the kinds of records whose counts are shown without -o wide.
const mainRecordKinds = "nodes links names segments secrets"

// sourceHelp says in the help of a command where it can read a snapshot from.
const sourceHelp = "FILE may be a pipe, \"-\" for standard input, or a URL. " +
	"s3://BUCKET/PATH is the newest snapshot that a replica has uploaded there; " +
	"if that path has several clusters or histories, name one object. " + bucketHelp

func (t *commandTree) snapshotCommand() *cobra.Command {
	var force, dryRun, stale, redact bool
	save := &cobra.Command{
		Use:   "save FILE",
		Short: "Save the state of the cluster to a file",
		Long: "Save the state of the cluster to a file, with every change that was acknowledged before. " +
			"The file is written under a temporary name, checked and renamed, so it is complete or missing. " +
			"It replaces an older snapshot of this cluster, and that of another cluster only with --force. " +
			"FILE may be a pipe, or \"-\" for standard output: that is checked too, so test the exit code. " +
			"With --stale it saves the replica's own copy, which may be old. That needs no leader, so it can save the state " +
			"of the last replica. " + longWaitHelp,
		Args: namedArgs("FILE"),
		RunE: func(command *cobra.Command, args []string) error {
			return t.saveSnapshot(command, args[0], saveFlags{stale: stale, redact: redact, force: force})
		},
	}
	save.Flags().BoolVar(&stale, "stale", false, "save the replica's own copy, which may be old and needs no leader")
	save.Flags().BoolVar(&force, "force", false, "also replace the snapshot of another cluster")
	save.Flags().BoolVar(&redact, "redact", false, "leave out the secrets of groups; a restore of the file keeps those that the cluster has")
	inspect := &cobra.Command{
		Use:   "inspect FILE",
		Short: "Check a saved state and say what it holds",
		Long: "Check a saved state as a restore does, and say what it holds, or all that is wrong with it. " +
			"It asks no control plane, so it does not check what a restore compares with the cluster. " + sourceHelp,
		Args: namedArgs("FILE"),
		RunE: func(command *cobra.Command, args []string) error {
			file, err := t.openSnapshot(command, args[0])
			if err == nil {
				defer file.close()
			}
			if wrong := (*fsm.StateError)(nil); errors.As(err, &wrong) {
				for _, problem := range wrong.Problems {
					fmt.Fprintln(command.ErrOrStderr(), printable(problem))
				}
				return fmt.Errorf("%s: %w: %d problems", file.name(), fsm.ErrSnapshot, len(wrong.Problems))
			}
			if err != nil {
				return err
			}
			return t.printSnapshot(command, file.source, "Snapshot "+file.name(), snapshotInfoProto(file.info))
		},
	}
	restore := &cobra.Command{
		Use:   "restore FILE",
		Short: "Replace the state of the cluster by a saved one",
		Long: "Replace the state of the cluster by a saved one, while it runs. Nodes stay connected and are brought to the restored state. " +
			"Groups keep their present secrets. Changes in flight have an unknown outcome. A damaged file changes nothing. " +
			"The leader first saves the present state, and the answer says where.\n\n" +
			"Without --force it refuses the file of another cluster, and one that would take the last link of a connected group, " +
			"or weaken the authentication of nodes, the guard or the rules for names.\n\n" +
			sourceHelp + " " + longWaitHelp,
		Args: namedArgs("FILE"),
		RunE: func(command *cobra.Command, args []string) error {
			file, err := t.openSnapshot(command, args[0])
			if err != nil {
				return err
			}
			defer file.close()
			if dryRun {
				return t.previewRestore(command, file, force)
			}
			return t.restoreSnapshot(command, file, force)
		},
	}
	restore.Flags().BoolVar(&force, "force", false, "also restore the state of another cluster, one that its replica distrusted, "+
		"one that cuts nodes off or weakens their protection, or if the present state cannot be saved")
	restore.Flags().BoolVar(&dryRun, "dry-run", false, "only compare the file with the cluster, and print what it holds and changes; exit code 1 if the file would be refused")
	return nounCommand(&cobra.Command{Use: "snapshot", Short: "The state of the cluster as a file"},
		save, t.snapshotListCommand(), withBucketFlags(inspect), withBucketFlags(restore), archiveCommand())
}

// saveFlags are the flags of "snapshot save".
type saveFlags struct{ stale, redact, force bool }

func (t *commandTree) saveSnapshot(command *cobra.Command, path string, flags saveFlags) error {
	if bucket.IsURL(path) {
		return usageErrorf("%q is no file: only replicas upload, with cluster.snapshots.s3", path)
	}
	var info fsm.SnapshotInfo
	toOutput := isStandardOutput(path, command.OutOrStdout())
	if toOutput && isTerminal(command.OutOrStdout()) {
		return usageErrorf("a snapshot is binary and holds secrets, so it is not written to a terminal: name a file, or redirect the output")
	}
	err := t.connect(command, defaultLongWait, "save snapshot", func(ctx context.Context, c client) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := c.SaveSnapshot(ctx, &slimcppb.SaveSnapshotRequest{Stale: flags.stale})
		if err != nil {
			return err
		}
		var received byteCount
		defer showProgress(command, func() string { return "Saving: " + received.String() })()
		receive := func(w io.Writer) error { return receiveSnapshot(io.MultiWriter(w, &received), stream) }
		if flags.redact {
			receive = withoutSecrets(receive)
		}
		switch {
		case toOutput:
			info, err = snapshotfile.WriteTo(command.OutOrStdout(), receive)
		case flags.force:
			info, err = snapshotfile.Write(path, receive)
		default:
			info, err = snapshotfile.Update(path, receive)
		}
		if errors.Is(err, fsm.ErrOtherCluster) {
			return fmt.Errorf("%w; name another file, or replace this one with --force", err)
		}
		return err
	})
	if err != nil {
		return err
	}
	if toOutput { // Print no summary, which would become part of the snapshot.
		warnOfSnapshot(command, snapshotInfoProto(info))
		return nil
	}
	return t.printSnapshot(command, path, "Saved "+path, snapshotInfoProto(info))
}

// withoutSecrets wraps receive so that it writes the snapshot with its secrets redacted. The client
// redacts in memory, since an older server would ignore such an option and send the secrets.
func withoutSecrets(receive func(io.Writer) error) func(io.Writer) error {
	return func(w io.Writer) error {
		var whole bytes.Buffer
		if err := receive(&whole); err != nil {
			return err
		}
		snapshot, err := fsm.ReadSnapshot(&whole)
		if err != nil {
			return err
		}
		return snapshot.Redacted().Write(w)
	}
}

// isStandardOutput reports whether path names standard output: "-", or an alias such as /dev/stdout.
func isStandardOutput(path string, out io.Writer) bool {
	if path == standardOutput {
		return true
	}
	file := fileOf(out)
	if file == nil {
		return false
	}
	named, err := os.Stat(path)
	if err != nil {
		return false
	}
	opened, err := file.Stat()
	return err == nil && os.SameFile(named, opened)
}

// isTerminal reports whether w writes to a terminal. Unlike terminalOf, it also accepts TERM=dumb.
func isTerminal(w io.Writer) bool {
	file := fileOf(w)
	return file != nil && isatty.IsTerminal(file.Fd())
}

var errTruncatedSnapshot = errors.New("the snapshot was truncated on its way")

// receiveSnapshot writes the parts of a snapshot stream to w. It fails if the stream ends before the last part.
func receiveSnapshot(w io.Writer, stream grpc.ServerStreamingClient[slimcppb.SaveSnapshotResponse]) error {
	complete := false
	for parts := 0; ; parts++ {
		part, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF) && complete:
			return nil
		case errors.Is(err, io.EOF):
			return errTruncatedSnapshot
		case err != nil && parts > 0: // Do not fail over: another server would send the snapshot from its start, after the parts already written.
			return &noFailoverError{err}
		case err != nil:
			return err
		}
		complete = part.GetInfo() != nil
		if _, err := w.Write(part.GetData()); err != nil {
			return err
		}
	}
}

func (t *commandTree) restoreSnapshot(command *cobra.Command, file checkedSnapshot, force bool) error {
	var answer *slimcppb.RestoreSnapshotResponse
	path, progress := file.source, &callProgress{}
	running, _ := fetch(t, command, "read the fleet configuration", &slimcppb.GetFleetConfigRequest{}, client.GetFleetConfig) // The restore reports its own failure.
	access, options := accessWarnings(running, file), &slimcppb.RestoreOptions{Force: force, Source: strings.ToValidUTF8(file.name(), "?")}
	t.dev.commandChangesState = true
	err := t.connect(command, defaultLongWait, "restore "+file.name(), func(ctx context.Context, c client) (err error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var sent byteCount
		defer showProgress(command, func() string { return "Restoring: " + sent.String() + " of " + bytesText(file.size) + " sent" })()
		if answer, err = sendSnapshot(ctx, c, io.TeeReader(file.reader(), &sent), options); err != nil && progress.sent.Load() {
			return &noFailoverError{err}
		}
		return err
	}, grpc.WithStatsHandler(statsObserver(progress.record)))
	if err != nil {
		// Only a gRPC error can leave the outcome unknown. If reading the file failed, nothing was restored.
		if _, answered := status.FromError(err); answered && progress.isOutcomeUnknown(err) {
			warn(command, access...)
			return unknownOutcome(err)
		}
		return err
	}
	t.report.changed.Store(new(true)) // Every restore begins a new generation.
	return t.printSnapshot(command, path, "Restored "+file.name()+", the state is now", withWarnings(answer.GetInfo(), access))
}

func sendSnapshot(ctx context.Context, c client, file io.Reader, options *slimcppb.RestoreOptions) (*slimcppb.RestoreSnapshotResponse, error) {
	stream, err := c.RestoreSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	part := &slimcppb.RestoreSnapshotRequest{Part: &slimcppb.RestoreSnapshotRequest_Options{Options: options}}
	buffer := make([]byte, snapshotChunkBytes)
	for {
		if err := stream.Send(part); err != nil {
			break // CloseAndRecv returns the actual error.
		}
		n, err := io.ReadFull(file, buffer)
		if n == 0 && errors.Is(err, io.EOF) {
			break
		}
		if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, err
		}
		part = &slimcppb.RestoreSnapshotRequest{Part: &slimcppb.RestoreSnapshotRequest_Data{Data: buffer[:n]}}
	}
	return stream.CloseAndRecv()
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
		warn(command, strings.Split(info.GetWarning(), "\n")...)
	}
}

func (t *commandTree) printSnapshot(command *cobra.Command, path, heading string, info *slimcppb.SnapshotInfo) error {
	warnOfSnapshot(command, info)
	var records, keys []string
	for _, kind := range info.GetRecords() {
		switch count := fmt.Sprintf("%s: %d", kind.GetKind(), kind.GetCount()); {
		case kind.GetKind() != "secrets" && strings.Contains(kind.GetKind(), "secrets"): // Always show how the secrets are stored: a restore needs the keys of encrypted secrets, and the file lacks redacted ones.
			keys = append(keys, count)
		case t.format == formatWide || isWordIn(kind.GetKind(), mainRecordKinds):
			records = append(records, count)
		}
	}
	facts := []string{"cluster: " + orAbsent(info.GetClusterId()), "last change: " + nanosText(info.GetTimeUnixNanos()), strings.Join(records, ", ")}
	text := indented(heading, append(facts, keys...))
	text += t.onlyWide("  generation: %d, index: %d, term: %d, schema: %d\n", info.GetGeneration(), info.GetIndex(), info.GetTerm(), info.GetSchema())
	text += replacedStateText(info.GetReplaced())
	return t.printMessage(command, text, info, path)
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
		text = printable("The state before the restore is in no file: "+replaced.GetProblem()) + "\n"
	}
	if len(places) > 0 {
		text += indented("To undo this, restore", places)
	}
	return text
}
