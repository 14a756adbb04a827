package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/cmdline"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// monitor prints events and log lines.
type monitor struct {
	printer          *output.Printer
	command          *cobra.Command
	follower         *client.Follower
	logsRequest      slimcppb.LogsRequest
	noLogs, noEvents bool
	resumeFrom       *slimcppb.WatchResponse // the last response, to resume from; nil starts at the current index
}

func monitorCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	m := &monitor{printer: printer}
	m.command = &cobra.Command{
		Use:   "monitor",
		Short: "Follow the events of the fleet and the log of a replica",
		Long: "Follow the events of the fleet and the log of a replica until Ctrl-C. " +
			"If the replica stops, the command waits for it, or continues on the next address of --server without losing a change. " +
			"--level does not change what the replica writes to its own log. Events need the role reader, log lines the role admin.",
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error { return m.run() },
	}
	m.follower = c.NewFollower(m.command)
	flags := m.command.Flags()
	flags.StringVar(&m.logsRequest.Replica, "replica", "", "show the log of this member instead of the replica asked")
	flags.StringVar(&m.logsRequest.Level, "level", "info", "lowest level of log lines: trace, debug, info, warn or error")
	flags.StringVar(&m.logsRequest.Filter, "filter", "", "show only what contains this text")
	flags.BoolVar(&m.noLogs, "no-logs", false, "show only events")
	flags.BoolVar(&m.noEvents, "no-events", false, "show only log lines")
	m.command.MarkFlagsMutuallyExclusive("no-logs", "no-events")
	cmdline.CompleteFlag(m.command, "replica", completeWith(replicaNames(c)))
	cmdline.CompleteFlag(m.command, "level", cobra.FixedCompletions(logLevels(), cobra.ShellCompDirectiveNoFileComp))
	return m.command
}

func (m *monitor) run() error {
	if err := checkLevel(m.logsRequest.GetLevel()); err != nil {
		return err
	}
	streams, ctx := errgroup.WithContext(m.command.Context())
	if !m.noEvents {
		streams.Go(func() error { return m.follower.Follow(ctx, "watch", m.readEvents) })
	}
	if !m.noLogs {
		streams.Go(func() error {
			err := m.follower.Follow(ctx, "read the log", m.readLogs)
			if status.Code(err) == codes.PermissionDenied && !m.noEvents {
				m.follower.Warn("showing only events: %v", err)
				return nil
			}
			return err
		})
	}
	return streams.Wait()
}

// readEvents is the client.StreamReader that prints events, resuming after the last response.
func (m *monitor) readEvents(ctx context.Context, api slimcppb.MonitorServiceClient, opened func()) error {
	stream, err := api.Watch(ctx, &slimcppb.WatchRequest{Index: m.resumeFrom.GetIndex(), Generation: m.resumeFrom.GetGeneration()})
	if err != nil {
		return err
	}
	err = client.Receive(stream, func(response *slimcppb.WatchResponse) error {
		opened()
		m.resumeFrom = response
		for _, event := range response.GetEvents() {
			at := time.Unix(0, event.GetTimeUnixNanos()).UTC().Format(time.RFC3339Nano)
			kind := strings.ToLower(output.EnumText(event.GetKind()))
			text := fmt.Sprintf("%s [EVENT] %s %s %s %s", at, kind, event.GetId(), event.GetState(), event.GetDetail())
			if !strings.Contains(text, m.logsRequest.GetFilter()) {
				continue
			}
			if err := m.print(output.Printable(strings.TrimSpace(text)), event, event.GetId()); err != nil {
				return err
			}
		}
		return nil
	})
	if status.Code(err) == codes.OutOfRange {
		m.follower.Warn("some events are missing: the replica no longer has those after index %d", m.resumeFrom.GetIndex())
		m.resumeFrom = nil
		return nil
	}
	return err
}

// readLogs is the client.StreamReader that prints a replica's log lines.
func (m *monitor) readLogs(ctx context.Context, api slimcppb.MonitorServiceClient, opened func()) error {
	stream, err := api.Logs(ctx, &m.logsRequest)
	if err != nil {
		return err
	}
	return client.Receive(stream, func(response *slimcppb.LogsResponse) error {
		opened()
		if dropped := response.GetDropped(); dropped > 0 {
			m.follower.Warn("%d log lines are missing: they came too fast", dropped)
		}
		if response.GetLine() == "" {
			return nil
		}
		return m.print(response.GetLine(), response)
	})
}

func (m *monitor) print(text string, message proto.Message, names ...string) error {
	return m.follower.WithOutput(func() error {
		if m.printer.Format == output.YAML {
			if _, err := io.WriteString(m.command.OutOrStdout(), "---\n"); err != nil {
				return err
			}
		}
		return output.Print(m.command, text+"\n", m.printer.Format.Document(message), names...)
	})
}
