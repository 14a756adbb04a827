package northbound

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/telemetry/logging"
	"github.com/slim-cp/slim-cp/northbound/watch"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxDebugCalls bounds the concurrent calls of Logs, and separately those of Diagnostics, on a
	// replica. Each call uses some megabytes.
	maxDebugCalls = 8
	// maxFilterBytes bounds the text that every log line is searched for.
	maxFilterBytes = 1 << 10
	// diagnosticsPartBytes bounds one message of Diagnostics.
	diagnosticsPartBytes = 256 << 10
	// diagnosticsTimeout bounds the wait for the files of another replica.
	diagnosticsTimeout = time.Minute
)

// Monitor has the dependencies of slimcppb.MonitorServiceServer: watches, logs and diagnostics.
type Monitor struct {
	History *watch.History
	Log     *logging.Log
	// Diagnostics returns this replica's files for a debug bundle, by name.
	Diagnostics func() map[string][]byte
	// MemberConn returns the connection to a member, nil for this replica.
	MemberConn func(nameOrID string) (*grpc.ClientConn, error)
}

// Logs streams the log lines of a replica.
func (s *Service) Logs(request *slimcppb.LogsRequest, stream grpc.ServerStreamingServer[slimcppb.LogsResponse]) error {
	level, err := parseLevel(cmp.Or(request.GetLevel(), "info"))
	if len(request.GetFilter()) > maxFilterBytes {
		err = argumentError("filter: accepted are up to %d bytes", maxFilterBytes)
	}
	if err != nil {
		return s.grpcStatusOf(err)
	}
	return serveOrRelayStream(s, request, stream, streamLifetime+readTimeout, slimcppb.MonitorServiceClient.Logs, func() error {
		follower, stop := s.monitor.Log.Follow(level, request.GetFilter())
		defer stop()
		line, end := "", time.After(streamLifetime)
		for {
			if err := sendWithTimeout(stream.Context(), stream, &slimcppb.LogsResponse{Line: line, Dropped: follower.Dropped.Swap(0)}); err != nil {
				return err
			}
			select {
			case line = <-follower.Lines:
			case <-end:
				return nil
			case <-s.monitor.History.Stopped():
				return s.grpcStatusOf(watch.ErrStopped)
			case <-stream.Context().Done():
				return s.grpcStatusOf(stream.Context().Err())
			}
		}
	})
}

// LogLevel returns or sets the log level of a replica.
func (s *Service) LogLevel(ctx context.Context, request *slimcppb.LogLevelRequest) (*slimcppb.LogLevelResponse, error) {
	member, err := s.memberClient(ctx, request.GetReplica())
	if err != nil {
		return nil, err
	}
	if member != nil {
		ctx, cancel := context.WithTimeout(forwardingContext(ctx), readTimeout)
		defer cancel()
		var headers metadata.MD
		response, err := member.LogLevel(ctx, request, grpc.Header(&headers))
		forwardHeaders(ctx, headers)
		return response, wrapMemberError(request.GetReplica(), err)
	}
	name := fsm.ReplicaName(s.cluster.ReplicaID())
	if request.GetLevel() != "" {
		level, err := parseLevel(request.GetLevel())
		if err != nil {
			return nil, s.grpcStatusOf(err)
		}
		// Audit before the change: a higher level hides audit lines, and must not hide this line.
		s.logAndStoreAudit(ctx, "set log level", []any{"replica", name, "level", level.String()}, nil)
		reportChanged(ctx, level != s.monitor.Log.Level())
		s.monitor.Log.SetLevel(level)
	}
	return &slimcppb.LogLevelResponse{Replica: name, Level: s.monitor.Log.Level().String()}, nil
}

func parseLevel(text string) (hclog.Level, error) {
	level := hclog.LevelFromString(text)
	if level < hclog.Trace || level > hclog.Error {
		return level, argumentError("level %q: accepted are trace, debug, info, warn and error", shortenValue(text))
	}
	return level, nil
}

// Diagnostics sends the files of one replica for a debug bundle.
func (s *Service) Diagnostics(request *slimcppb.DiagnosticsRequest, stream grpc.ServerStreamingServer[slimcppb.DiagnosticsResponse]) error {
	return serveOrRelayStream(s, request, stream, diagnosticsTimeout, slimcppb.MonitorServiceClient.Diagnostics, func() error {
		s.logAuditOfCall(stream.Context(), "collect diagnostics", nil, nil)
		files := s.monitor.Diagnostics()
		for _, name := range slices.Sorted(maps.Keys(files)) {
			for data := range slices.Chunk(files[name], diagnosticsPartBytes) {
				if err := sendWithTimeout(stream.Context(), stream, &slimcppb.DiagnosticsResponse{File: name, Data: data}); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// memberClient returns a client for the replica that a call is about, or nil if that is this replica. A
// call is forwarded one hop only. Errors carry a gRPC status.
func (s *Service) memberClient(ctx context.Context, nameOrID string) (slimcppb.MonitorServiceClient, error) {
	if nameOrID == "" || isCallFromReplica(ctx) {
		return nil, nil
	}
	conn, err := s.monitor.MemberConn(nameOrID)
	if conn == nil {
		return nil, s.membershipErrorStatus(err)
	}
	return slimcppb.NewMonitorServiceClient(conn), nil
}

// wrapMemberError adds a replica's name to the error of a call to it.
func wrapMemberError(name string, err error) error {
	return status.Error(status.Code(err), truncateStatusText("replica "+name+": "+status.Convert(err).Message())) // nil for the code OK
}

// serveOrRelayStream serves a streaming call with the function local if the request is about this
// replica, and otherwise relays the stream from the replica that the request names.
func serveOrRelayStream[Request interface{ GetReplica() string }, Response any](
	s *Service, request Request, stream grpc.ServerStreamingServer[Response], limit time.Duration,
	call func(slimcppb.MonitorServiceClient, context.Context, Request, ...grpc.CallOption) (grpc.ServerStreamingClient[Response], error),
	local func() error,
) error {
	method, _ := grpc.Method(stream.Context())
	release, ok := s.debugCallQuota.TryAcquire(method)
	defer release()
	if !ok {
		return s.grpcStatusOf(fmt.Errorf("%w: a replica serves %d of this kind", errTooManyCalls, maxDebugCalls))
	}
	member, err := s.memberClient(stream.Context(), request.GetReplica())
	if err != nil {
		return err
	}
	if member == nil {
		return s.stalledTransferStatus(local())
	}
	ctx, cancel := context.WithTimeout(forwardingContext(stream.Context()), limit)
	defer cancel()
	go func() {
		select {
		case <-s.monitor.History.Stopped():
			cancel()
		case <-ctx.Done():
		}
	}()
	remote, err := call(member, ctx, request)
	for err == nil {
		var response *Response
		if response, err = remote.Recv(); err == nil {
			err = sendWithTimeout(stream.Context(), stream, response)
		}
	}
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case errors.Is(err, errStalled):
		return s.grpcStatusOf(err)
	case errors.Is(ctx.Err(), context.Canceled): // the replica is stopping, or the caller has gone
		return s.grpcStatusOf(watch.ErrStopped)
	}
	return wrapMemberError(request.GetReplica(), err)
}
