package cli

import (
	"context"
	"errors"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/internal/text/bytesize"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// snapshotChunkBytes is how much of a snapshot file is sent in one message.
const snapshotChunkBytes = 256 << 10

// snapshotRestore is "snapshot restore".
type snapshotRestore struct {
	client        *client.Client
	printer       *output.Printer
	force, dryRun bool
}

func snapshotRestoreCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	r := &snapshotRestore{client: c, printer: printer}
	restore := &cobra.Command{
		Use:   "restore FILE",
		Short: "Replace the state of the cluster by a saved one",
		Long: "Replace the state of the cluster by a saved one, while it runs. Nodes stay connected and are brought to the restored state. " +
			"Groups keep their present secrets. Changes in flight have an unknown outcome. A damaged file changes nothing. " +
			"The leader first saves the present state, and the answer says where.\n\n" +
			"Without --force it refuses the file of another cluster, and one that would part groups in use, " +
			"take routes from a running name, or weaken the authentication of nodes, the guard or the rules for names.\n\n" +
			sourceHelp + " " + longWaitHelp,
		Args: cmdline.NamedArgs("FILE"),
		RunE: func(command *cobra.Command, args []string) error {
			file, err := openSnapshot(c, command, args[0])
			if err != nil {
				return err
			}
			defer file.close()
			if r.dryRun {
				return r.preview(command, file)
			}
			return r.run(command, file)
		},
	}
	restore.Flags().BoolVar(&r.force, "force", false, "also restore the state of another cluster, one that its replica distrusted, "+
		"one that cuts nodes off or weakens their protection, or if the present state cannot be saved")
	restore.Flags().BoolVar(&r.dryRun, "dry-run", false,
		"only compare the file with the cluster, and print what it holds and changes; exit code 1 if the file would be refused")
	return withBucketFlags(restore)
}

func (r *snapshotRestore) run(command *cobra.Command, file checkedSnapshot) error {
	var answer *slimcppb.RestoreSnapshotResponse
	path, progress := file.source, &client.Progress{}
	// Ignore an error here, since the restore reports its own failure.
	running, _ := r.client.Fetch(command, "read the fleet configuration", &slimcppb.GetFleetConfigRequest{}, client.API.GetFleetConfig)
	access, options := accessWarnings(running, file), &slimcppb.RestoreOptions{Force: r.force, Source: strings.ToValidUTF8(file.name(), "?")}
	r.client.ExpectChange()
	err := r.client.Connect(command, defaultLongWait, "restore "+file.name(), func(ctx context.Context, api client.API) (err error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		var sent output.ByteCount
		defer output.ShowProgress(command, func() string {
			return "Restoring: " + sent.String() + " of " + bytesize.Text(file.size) + " sent"
		})()
		answer, err = sendSnapshot(ctx, api, io.TeeReader(file.reader(), &sent), options)
		if err != nil && progress.HasSent() && !errors.Is(err, client.ErrNoCheck) {
			return client.WithoutFailover(err)
		}
		return err
	}, progress.DialOption())
	if err != nil {
		// Only a gRPC error can leave the outcome unknown. If reading the file failed, nothing was restored.
		if _, answered := status.FromError(err); answered && progress.IsOutcomeUnknown(err) {
			output.Warn(command, access...)
			return client.UnknownOutcomeError(err)
		}
		return err
	}
	info := withWarnings(answer.GetInfo(), access)
	warnOfSnapshot(command, info)
	changed := output.Extend(info, map[string]any{"changed": true}) // Every restore begins a new generation.
	return r.printer.Message(command, snapshotText(r.printer, "Restored "+file.name()+", the state is now", info), changed, path)
}

func sendSnapshot(
	ctx context.Context, api client.API, file io.Reader, options *slimcppb.RestoreOptions,
) (*slimcppb.RestoreSnapshotResponse, error) {
	open := api.Restore
	if options.GetForce() { // Then a leader without the check will do.
		open = api.RestoreSnapshot
	}
	stream, err := open(ctx)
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
	answer, err := stream.CloseAndRecv()
	if client.LacksCheck(err) {
		return nil, client.ErrNoCheck
	}
	return answer, err
}
