package northbound

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// snapshotPart bounds one message of a snapshot's way to an operator, in bytes.
	snapshotPart = 64 << 10
	// maxSaves bounds the snapshots that are on their way at a time. Each holds a
	// view, and what its stream has not taken yet.
	maxSaves = 4
	// stallTimeout is how long one part of a snapshot may take, either way.
	stallTimeout = 30 * time.Second
	// saveTimeout bounds the whole way of a snapshot to an operator.
	saveTimeout = 10 * time.Minute
)

// Snapshots are the whole state, as a file.
type Snapshots interface {
	// SaveSnapshot writes the state with everything that was answered before the
	// call.
	SaveSnapshot(ctx context.Context, w io.Writer) (fsm.SnapshotInfo, error)
	// SaveStaleSnapshot writes what this replica has, which needs no leader.
	SaveStaleSnapshot(w io.Writer) (fsm.SnapshotInfo, error)
	// RestoreSnapshot makes a snapshot the state of the cluster (protocol X3). It
	// is the leader's.
	RestoreSnapshot(ctx context.Context, r io.Reader, force bool) (fsm.SnapshotInfo, error)
}

// SaveSnapshot sends the state of the cluster. It waits for a slow reader, within
// bounds.
func (s *Service) SaveSnapshot(request *slimcppb.SaveSnapshotRequest, stream grpc.ServerStreamingServer[slimcppb.SaveSnapshotResponse]) error {
	if err := s.needCluster(); err != nil {
		return err
	}
	select {
	case s.saves <- struct{}{}:
		defer func() { <-s.saves }()
	default:
		return s.statusOf(fmt.Errorf("%w: this replica sends at most %d at a time", errManySaves, maxSaves))
	}
	ctx, cancel := context.WithTimeoutCause(stream.Context(), saveTimeout,
		fmt.Errorf("%w: not sent within %v", errStalled, saveTimeout))
	defer cancel()
	writer := snapshotWriter{ctx: ctx, stream: stream}
	save := func() (fsm.SnapshotInfo, error) { return s.saveNewest(ctx, writer) }
	if request.GetStale() {
		save = func() (fsm.SnapshotInfo, error) { return s.cluster.SaveStaleSnapshot(writer) }
	}
	info, err := save()
	if err == nil {
		err = sendInTime(ctx, stream, &slimcppb.SaveSnapshotResponse{Part: &slimcppb.SaveSnapshotResponse_Info{Info: snapshotInfo(info)}})
	}
	err = s.membershipStatus(err)
	s.logOf(ctx, "save snapshot", nil, err) // with it the secrets of groups have left
	return err
}

// saveNewest writes the newest state, if there is a quorum to say which it is.
func (s *Service) saveNewest(ctx context.Context, w io.Writer) (fsm.SnapshotInfo, error) {
	ctx, stop := s.whileQuorum(ctx)
	defer stop()
	info, err := s.cluster.SaveSnapshot(ctx, w)
	return info, quorumLost(ctx, err)
}

// snapshotWriter sends what is written.
type snapshotWriter struct {
	ctx    context.Context
	stream grpc.ServerStreamingServer[slimcppb.SaveSnapshotResponse]
}

// sendInTime returns when the stream has taken a part. Nothing but the end of the call ends
// a Send, so one that takes too long is left to it.
func sendInTime[T any](ctx context.Context, stream grpc.ServerStreamingServer[T], part *T) error {
	sent := make(chan error, 1)
	go func() { sent <- stream.Send(part) }()
	select {
	case err := <-sent:
		return err
	case <-time.After(stallTimeout):
		return fmt.Errorf("%w: the caller took nothing for %v", errStalled, stallTimeout)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (w snapshotWriter) Write(p []byte) (int, error) {
	sent := 0
	for part := range slices.Chunk(p, snapshotPart) {
		if err := sendInTime(w.ctx, w.stream, &slimcppb.SaveSnapshotResponse{Part: &slimcppb.SaveSnapshotResponse_Data{Data: part}}); err != nil {
			return sent, err
		}
		sent += len(part)
	}
	return sent, nil
}

func snapshotInfo(info fsm.SnapshotInfo) *slimcppb.SnapshotInfo {
	shown := &slimcppb.SnapshotInfo{
		ClusterId: info.ClusterID, Generation: info.Generation, Index: info.Index, Term: info.Term, Schema: info.Schema,
		TimeUnixNanos: unixNanos(info.Clock),
	}
	for _, kind := range info.Records {
		shown.Records = append(shown.Records, &slimcppb.SnapshotRecords{Kind: kind.Kind, Count: uint64(kind.Count)})
	}
	if groups := info.SecretsTakenBack; len(groups) > 0 {
		shown.Warning = new("the restore has taken back the newer secrets of these groups: " + strings.Join(groups, ", ") + ". " +
			"Sites with those secrets cannot register or link, and machines with the snapshot's can. " +
			`Set each again with "slim-cp group add GROUP --secret-file FILE", from the file "secret" of its site, ` +
			`or with "slim-cp topology apply" if your file holds it`)
	}
	return shown
}

// restoring is the stream of a restore.
type restoring = grpc.ClientStreamingServer[slimcppb.RestoreSnapshotRequest, slimcppb.RestoreSnapshotResponse]

// RestoreSnapshot makes a snapshot the state of the cluster. A file that is damaged
// or another cluster's changes nothing.
func (s *Service) RestoreSnapshot(stream restoring) error {
	if err := s.needCluster(); err != nil {
		return err
	}
	ctx := stream.Context()
	conn, err := s.leaderConn(ctx, true)
	var response *slimcppb.RestoreSnapshotResponse
	switch {
	case err != nil:
		err = s.statusOf(err)
	case conn == nil:
		response, err = s.restoreHere(stream)
	default:
		response, err = s.restoreAt(conn, stream)
	}
	if !fromReplica(ctx) {
		s.auditOf(ctx, "restore snapshot", nil, err)
	}
	if err != nil {
		return err
	}
	return stream.SendAndClose(response)
}

func (s *Service) restoreHere(stream restoring) (*slimcppb.RestoreSnapshotResponse, error) {
	s.sayWhoAnswers(stream.Context())
	first, err := receivePart(stream)
	if err != nil {
		return nil, s.transferStatus(err)
	}
	if first.GetOptions() == nil {
		return nil, s.statusOf(argumentError("the first message of a restore must carry its options"))
	}
	info, err := s.cluster.RestoreSnapshot(stream.Context(), &snapshotReader{stream: stream}, first.GetOptions().GetForce())
	if err != nil {
		return nil, s.membershipStatus(err)
	}
	return &slimcppb.RestoreSnapshotResponse{Info: snapshotInfo(info)}, nil
}

// receivePart returns the next part of a restore, once it is there. Nothing but the
// end of the call ends a Recv, so one that takes too long is left to it, and there
// must be no other.
func receivePart(stream restoring) (*slimcppb.RestoreSnapshotRequest, error) {
	var part *slimcppb.RestoreSnapshotRequest
	arrived := make(chan error, 1)
	go func() {
		var err error
		part, err = stream.Recv()
		arrived <- err
	}()
	select {
	case err := <-arrived:
		return part, err
	case <-time.After(stallTimeout):
		return nil, fmt.Errorf("%w: no part of it came for %v, nothing was restored", errStalled, stallTimeout)
	}
}

// transferStatus leaves the stream's own errors as they are.
func (s *Service) transferStatus(err error) error {
	if errors.Is(err, errStalled) {
		return s.statusOf(err)
	}
	return err
}

// snapshotReader reads what is sent.
type snapshotReader struct {
	stream restoring
	rest   []byte
}

func (r *snapshotReader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		part, err := receivePart(r.stream)
		if err != nil {
			return 0, err
		}
		r.rest = part.GetData()
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// restoreAt passes a restore on to the leader.
func (s *Service) restoreAt(conn *grpc.ClientConn, from restoring) (*slimcppb.RestoreSnapshotResponse, error) {
	ctx, cancel := context.WithCancel(onBehalf(from.Context()))
	defer cancel()
	to, err := slimcppb.NewClusterServiceClient(conn).RestoreSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	for {
		part, err := receivePart(from)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, s.transferStatus(err)
		}
		if err := sendPart(to, part); err != nil {
			break // the leader has answered, or is gone: CloseAndRecv tells
		}
	}
	response, err := to.CloseAndRecv()
	if err != nil {
		headers, _ := to.Header()
		if err = fromLeader(err, headers); errors.As(err, new(*unansweredByLeader)) {
			err = unknownAtLeader(err) // The leader's answer got lost.
		}
		return nil, err
	}
	return response, nil
}

// sendPart sends a part of a restore to the leader, which takes no longer parts than
// this replica sends to an operator.
func sendPart(to grpc.ClientStreamingClient[slimcppb.RestoreSnapshotRequest, slimcppb.RestoreSnapshotResponse], part *slimcppb.RestoreSnapshotRequest) error {
	if len(part.GetData()) <= snapshotPart {
		return to.Send(part)
	}
	for data := range slices.Chunk(part.GetData(), snapshotPart) {
		if err := to.Send(&slimcppb.RestoreSnapshotRequest{Part: &slimcppb.RestoreSnapshotRequest_Data{Data: data}}); err != nil {
			return err
		}
	}
	return nil
}
