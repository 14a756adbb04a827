package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/cluster/snapshotfile"
	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/server/backup/bucket"
)

// standardOutput is the FILE argument that writes a snapshot to standard output.
const standardOutput = "-"

// snapshotSave is "snapshot save".
type snapshotSave struct {
	client               *client.Client
	printer              *output.Printer
	stale, redact, force bool
}

func snapshotSaveCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	s := &snapshotSave{client: c, printer: printer}
	save := &cobra.Command{
		Use:   "save FILE",
		Short: "Save the state of the cluster to a file",
		Long: "Save the state of the cluster to a file, with every change that was acknowledged before. " +
			"The file is written under a temporary name, checked and renamed, so it is complete or missing. " +
			"Without --force it replaces only an empty file, a snapshot of this cluster, or the one that this cluster has restored last, " +
			"and a redacted snapshot replaces no full one. " +
			"FILE may be a pipe, or \"-\" for standard output: that is checked too, so test the exit code. " +
			"A file to which the output is redirected is made private. " +
			"With --stale it saves the replica's own copy, which may be old. That needs no leader, so it can save the state " +
			"of the last replica. " + longWaitHelp,
		Args: cmdline.NamedArgs("FILE"),
		RunE: func(command *cobra.Command, args []string) error { return s.run(command, args[0]) },
	}
	save.Flags().BoolVar(&s.stale, "stale", false, "save the replica's own copy, which may be old and needs no leader")
	save.Flags().BoolVar(&s.force, "force", false, "replace the file, whatever it holds")
	save.Flags().BoolVar(&s.redact, "redact", false, "leave out the secrets of groups; a restore of the file keeps those that the cluster has")
	return save
}

func (s *snapshotSave) run(command *cobra.Command, path string) error {
	if bucket.IsURL(path) {
		return exit.UsageErrorf("%q is no file: only replicas upload, with cluster.snapshots.s3", path)
	}
	var info fsm.SnapshotInfo
	toOutput := isStandardOutput(path, command.OutOrStdout())
	if toOutput && output.IsTerminal(command.OutOrStdout()) {
		return exit.UsageErrorf("a snapshot is binary and holds secrets, so it is not written to a terminal: name a file, or redirect the output")
	}
	if toOutput {
		if err := output.PrepareForSecret(command); err != nil {
			return err
		}
	}
	err := s.client.Connect(command, defaultLongWait, "save snapshot", func(ctx context.Context, api client.API) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := api.SaveSnapshot(ctx, &slimcppb.SaveSnapshotRequest{Stale: s.stale})
		if err != nil {
			return err
		}
		var received output.ByteCount
		defer output.ShowProgress(command, func() string { return "Saving: " + received.String() })()
		receive := func(w io.Writer) error { return receiveSnapshot(io.MultiWriter(w, &received), stream) }
		if s.redact {
			receive = withoutSecrets(receive)
		}
		switch {
		case toOutput:
			info, err = snapshotfile.WriteTo(command.OutOrStdout(), receive)
		case s.force:
			info, err = snapshotfile.Write(path, receive)
		case s.redact:
			info, err = snapshotfile.UpdateRedacted(path, receive)
		default:
			info, err = snapshotfile.Update(path, receive)
		}
		if errors.Is(err, snapshotfile.ErrWouldBeLost) {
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
	return printSnapshot(s.printer, command, path, "Saved "+path, snapshotInfoProto(info))
}

// withoutSecrets wraps receive so that it writes the snapshot with its secrets redacted. The client
// redacts in memory, since the API has no such option.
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
	file := output.FileOf(out)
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
			return client.WithoutFailover(err)
		case err != nil:
			return err
		}
		complete = part.GetInfo() != nil
		if _, err := w.Write(part.GetData()); err != nil {
			return err
		}
	}
}
