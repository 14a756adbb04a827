package cli

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// memberTimeout bounds the wait for the files of one member, so that a member that hangs leaves
	// time for the other members.
	memberTimeout = 15 * time.Second
	// Limits on the bytes and files accepted from one member, and on the number of members queried.
	maxMemberBytes = 16 << 20
	maxMemberFiles = 32
	maxMembers     = 16
)

// plainName matches a file name that is safe to unpack from an archive.
var plainName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,99}$`)

// bundle has the files of a debug bundle by path, and the reasons why other files are missing.
type bundle struct {
	files    map[string][]byte
	problems []string
}

func debugCommand(c *client.Client) *cobra.Command {
	return nounCommand(&cobra.Command{Use: "debug", Short: "Collect what a bug report needs"}, &cobra.Command{
		Use:   "bundle [FILE]",
		Short: "Save the status, and the diagnostics of every member, in one archive",
		Long: "Save the status, the events, the audit list and the fleet configuration in a .tar.gz file, and of every member its configuration without secrets, " +
			"health checks, metrics, goroutines (all, and the leaked ones), heap profile and last 1,000 log lines. " +
			"It needs the role admin, and no leader. " +
			"A member that does not answer is left out, with a warning. The file holds names and addresses: read it before you share it. " +
			"FILE must not exist; the default is slim-cp-debug-TIME.tar.gz. " + longWaitHelp,
		Args: cobra.MaximumNArgs(1),
		RunE: func(command *cobra.Command, args []string) error {
			name := "slim-cp-debug-" + time.Now().UTC().Format("20060102-150405")
			path, b := cmp.Or(strings.Join(args, ""), name+".tar.gz"), &bundle{}
			if err := c.Connect(command, defaultLongWait, "collect diagnostics", b.collect); err != nil {
				return err
			}
			if err := b.save(path, name); err != nil {
				return fmt.Errorf("save the bundle: %w", err)
			}
			output.Warn(command, b.problems...)
			text := fmt.Sprintf("Saved %s with %d files\n", path, len(b.files))
			return output.Print(command, text, map[string]any{"file": path, "problems": b.problems}, path)
		},
	})
}

func (b *bundle) collect(ctx context.Context, api client.API) error {
	*b = bundle{files: map[string][]byte{}, problems: []string{}}
	cluster, err := api.ClusterStatus(ctx, &slimcppb.ClusterStatusRequest{})
	if err != nil {
		return err
	}
	b.addDocument("cluster-status.json", cluster, nil)
	fleet, err := api.Convergence(client.StaleContext(ctx), &slimcppb.ConvergenceRequest{Verbose: true})
	b.addDocument("status.json", fleet, err)
	events, err := api.ListEvents(client.StaleContext(ctx), &slimcppb.ListEventsRequest{})
	b.addDocument("events.json", events, err)
	changes, err := api.ListChanges(client.StaleContext(ctx), &slimcppb.ListChangesRequest{})
	b.addDocument("audit.json", changes, err)
	active, err := api.GetFleetConfig(client.StaleContext(ctx), &slimcppb.GetFleetConfigRequest{})
	b.addDocument("fleet-configuration.json", active, err)

	// Collect files from every member, and from the replica that returned the status, which may not be a member.
	ids := append(xslices.Map(cluster.GetReplicas(), (*slimcppb.ReplicaStatus).GetReplicaId), cluster.GetReplicaId())
	slices.Sort(ids)
	ids = slices.Compact(ids)
	for _, id := range ids[:min(len(ids), maxMembers)] {
		err := b.addMember(ctx, api, id)
		if id == cluster.GetReplicaId() && status.Code(err) == codes.PermissionDenied {
			return err
		}
		if !errors.Is(err, io.EOF) {
			b.addProblem(id, err)
		}
	}
	return nil
}

func (b *bundle) addProblem(subject string, err error) {
	line := output.OneLine(subject + " is missing or incomplete: " + status.Convert(err).Message())
	b.problems = append(b.problems, line)
	b.files["problems.txt"] = append(b.files["problems.txt"], line+"\n"...)
}

func (b *bundle) addDocument(name string, answer proto.Message, err error) {
	var text bytes.Buffer
	if err == nil {
		err = output.Encode(&text, output.JSON, output.DocumentOf(answer))
	}
	if err != nil {
		b.addProblem(name, err)
		return
	}
	b.files[name] = text.Bytes()
}

// addMember streams the diagnostic files of one member into the bundle. It returns io.EOF when it has
// received all of them.
func (b *bundle) addMember(ctx context.Context, api slimcppb.MonitorServiceClient, id string) error {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	stream, err := api.Diagnostics(ctx, &slimcppb.DiagnosticsRequest{Replica: id})
	if err != nil {
		return err
	}
	size, others := 0, len(b.files)
	return client.Receive(stream, func(part *slimcppb.DiagnosticsResponse) error {
		path := id + "/" + part.GetFile()
		if !plainName.MatchString(id) || !plainName.MatchString(part.GetFile()) {
			return fmt.Errorf("it sent a file with the name %.200q", path)
		}
		if size += len(part.GetData()); size > maxMemberBytes || len(b.files)-others >= maxMemberFiles {
			return errors.New("it sent too much")
		}
		b.files[path] = append(b.files[path], part.GetData()...)
		return nil
	})
}

// save writes the bundle to a new file that only its owner can read, as an archive with one top-level folder.
func (b *bundle) save(path, folder string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := cmp.Or(b.write(file, folder), file.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

func (b *bundle) write(w io.Writer, folder string) error {
	compressed := gzip.NewWriter(w)
	archive := tar.NewWriter(compressed)
	for _, name := range slices.Sorted(maps.Keys(b.files)) {
		header := &tar.Header{Name: folder + "/" + name, Mode: 0o600, Size: int64(len(b.files[name])), ModTime: time.Now().Truncate(time.Second)}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(b.files[name]); err != nil {
			return err
		}
	}
	return cmp.Or(archive.Close(), compressed.Close())
}
