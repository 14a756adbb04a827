package northbound

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/text/shorten"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"google.golang.org/grpc/codes"

	"google.golang.org/grpc/status"
)

const (
	// snapshotPartBytes bounds one message of a snapshot that is sent to an operator.
	snapshotPartBytes = 64 << 10
	// maxSaves bounds the snapshots that are being sent at a time. Each keeps in memory a view of the
	// state, and the data that its stream has not yet sent.
	maxSaves = 4
	// stallTimeout is how long one part of a snapshot may take to send or to receive.
	stallTimeout = 30 * time.Second
	// saveTimeout bounds the whole transfer of a snapshot to an operator.
	saveTimeout = 10 * time.Minute
)

// Snapshots saves the whole state as a file, and restores it.
type Snapshots interface {
	// SaveSnapshot writes the state, including every change that was acknowledged before the call.
	SaveSnapshot(ctx context.Context, w io.Writer) (fsm.SnapshotInfo, error)
	// SaveStaleSnapshot writes this replica's own copy of the state, which needs no leader.
	SaveStaleSnapshot(w io.Writer) (fsm.SnapshotInfo, error)
	// RestoreSnapshot makes a snapshot the state of the cluster (protocol X3). It must be called on the leader.
	// It also returns where the replaced state is saved.
	RestoreSnapshot(ctx context.Context, r io.Reader, force bool) (fsm.SnapshotInfo, *slimcppb.ReplacedState, error)
}

// SaveSnapshot sends the state of the cluster. It waits for a slow reader, within stallTimeout and saveTimeout.
func (s *Service) SaveSnapshot(request *slimcppb.SaveSnapshotRequest, stream grpc.ServerStreamingServer[slimcppb.SaveSnapshotResponse]) error {
	if err := s.requireCluster(); err != nil {
		return err
	}
	select {
	case s.saveSemaphore <- struct{}{}:
		defer func() { <-s.saveSemaphore }()
	default:
		return s.grpcStatusOf(fmt.Errorf("%w: this replica sends at most %d at a time", errTooManySaves, maxSaves))
	}
	ctx, cancel := context.WithTimeoutCause(stream.Context(), saveTimeout,
		fmt.Errorf("%w: not sent within %v", errStalled, saveTimeout))
	defer cancel()
	writer := snapshotWriter{ctx: ctx, stream: stream}
	save := func() (fsm.SnapshotInfo, error) { return s.saveLatestSnapshot(ctx, writer) }
	if request.GetStale() {
		save = func() (fsm.SnapshotInfo, error) { return s.cluster.SaveStaleSnapshot(writer) }
	}
	info, err := save()
	if err == nil {
		err = sendWithTimeout(ctx, stream, &slimcppb.SaveSnapshotResponse{Part: &slimcppb.SaveSnapshotResponse_Info{Info: snapshotInfo(info)}})
	}
	err = s.membershipErrorStatus(err)
	s.logAuditOfCall(ctx, "save snapshot", nil, err) // logged although nothing changes, since a snapshot contains the groups' secrets
	return err
}

// saveLatestSnapshot writes the latest state. It fails if there is no quorum to confirm that state.
func (s *Service) saveLatestSnapshot(ctx context.Context, w io.Writer) (fsm.SnapshotInfo, error) {
	ctx, stop := s.whileQuorum(ctx)
	defer stop()
	info, err := s.cluster.SaveSnapshot(ctx, w)
	return info, explainQuorumLoss(ctx, err)
}

// snapshotWriter is an io.Writer that sends its data to the caller of SaveSnapshot, in parts.
type snapshotWriter struct {
	ctx    context.Context
	stream grpc.ServerStreamingServer[slimcppb.SaveSnapshotResponse]
}

// sendWithTimeout sends one message, and fails after stallTimeout or when ctx ends. Only the end of the
// call interrupts a Send, so a Send that takes too long stays blocked until then.
func sendWithTimeout[T any](ctx context.Context, stream grpc.ServerStreamingServer[T], part *T) error {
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
	for part := range slices.Chunk(p, snapshotPartBytes) {
		if err := sendWithTimeout(w.ctx, w.stream, &slimcppb.SaveSnapshotResponse{Part: &slimcppb.SaveSnapshotResponse_Data{Data: part}}); err != nil {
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
	if warnings := info.RestoreWarnings(); len(warnings) > 0 {
		shown.Warning = new(strings.Join(warnings, "\n"))
	}
	return shown
}

// restoreStream is the server's side of a RestoreSnapshot call.
type restoreStream = grpc.ClientStreamingServer[slimcppb.RestoreSnapshotRequest, slimcppb.RestoreSnapshotResponse]

// maxSourceBytes keeps the source of a restore short enough that the audit log does not cut off its end.
const maxSourceBytes = 240

// observedRestore is a restoreStream that remembers its options and the digest of its file, for the audit log.
type observedRestore struct {
	restoreStream
	options atomic.Pointer[slimcppb.RestoreOptions]
	digest  hash.Hash // may be read only after a restore has succeeded: otherwise a Recv may still run
}

func (o *observedRestore) Recv() (*slimcppb.RestoreSnapshotRequest, error) {
	part, err := o.restoreStream.Recv()
	o.options.CompareAndSwap(nil, part.GetOptions())
	o.digest.Write(part.GetData())
	return part, err
}

func (o *observedRestore) subject() []any {
	options := o.options.Load()
	return []any{"source", shorten.Middle(options.GetSource(), maxSourceBytes), "force", options.GetForce()}
}

// RestoreSnapshot makes a snapshot the state of the cluster. A file that is damaged
// or another cluster's changes nothing.
func (s *Service) RestoreSnapshot(call restoreStream) error {
	if err := s.requireCluster(); err != nil {
		return err
	}
	ctx, stream := call.Context(), &observedRestore{restoreStream: call, digest: sha256.New()}
	conn, err := s.leaderConn(ctx, true)
	var response *slimcppb.RestoreSnapshotResponse
	switch {
	case err != nil:
		err = s.grpcStatusOf(err)
	case conn == nil:
		response, err = s.restoreLocally(stream)
	default:
		response, err = s.forwardRestore(conn, stream)
	}
	if !isCallFromReplica(ctx) {
		s.auditRestore(ctx, stream, err)
	}
	if err != nil {
		return err
	}
	return stream.SendAndClose(response)
}

// auditRestore logs a restore. It adds a successful one to the audit list before the caller gets its answer,
// since a "snapshot save" that follows at once learns from the list which file it may replace.
func (s *Service) auditRestore(ctx context.Context, stream *observedRestore, err error) {
	if err != nil {
		s.logAuditOfCall(ctx, fsm.RestoreAction, stream.subject(), err)
		return
	}
	subject := append(stream.subject(), fsm.RestoredDigestKey, hex.EncodeToString(stream.digest.Sum(nil)))
	s.storeInAuditList(s.logAuditOfCall(ctx, fsm.RestoreAction, subject, nil))
}

func (s *Service) restoreLocally(stream restoreStream) (*slimcppb.RestoreSnapshotResponse, error) {
	s.setAnsweredByHeader(stream.Context())
	first, err := receiveRestorePart(stream)
	if err != nil {
		return nil, s.stalledTransferStatus(err)
	}
	if first.GetOptions() == nil {
		return nil, s.grpcStatusOf(argumentError("the first message of a restore must carry its options"))
	}
	info, replaced, err := s.cluster.RestoreSnapshot(stream.Context(), &snapshotReader{stream: stream}, first.GetOptions().GetForce())
	if err != nil {
		return nil, s.membershipErrorStatus(err)
	}
	shown := snapshotInfo(info)
	shown.Replaced = replaced
	return &slimcppb.RestoreSnapshotResponse{Info: shown}, nil
}

// receiveRestorePart waits up to stallTimeout for the next part of a restore. Only the end of the call
// interrupts a Recv, so a Recv that takes too long stays blocked until then, and receiveRestorePart must not
// be called again.
func receiveRestorePart(stream restoreStream) (*slimcppb.RestoreSnapshotRequest, error) {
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

// stalledTransferStatus turns the error of a transfer that made no progress (errStalled) into a gRPC
// status, and leaves the stream's own errors as they are.
func (s *Service) stalledTransferStatus(err error) error {
	if errors.Is(err, errStalled) {
		return s.grpcStatusOf(err)
	}
	return err
}

// snapshotReader is an io.Reader over the parts that the caller of RestoreSnapshot sends.
type snapshotReader struct {
	stream restoreStream
	unread []byte
}

func (r *snapshotReader) Read(p []byte) (int, error) {
	for len(r.unread) == 0 {
		part, err := receiveRestorePart(r.stream)
		if err != nil {
			return 0, err
		}
		r.unread = part.GetData()
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

// forwardRestore forwards a restore to the leader.
func (s *Service) forwardRestore(conn *grpc.ClientConn, from restoreStream) (*slimcppb.RestoreSnapshotResponse, error) {
	ctx, cancel := context.WithCancel(forwardingContext(from.Context()))
	defer cancel()
	open := slimcppb.NewClusterServiceClient(conn).RestoreSnapshot
	if method, _ := grpc.Method(from.Context()); method == slimcppb.ChangeService_Restore_FullMethodName { // The leader makes the check.
		open = slimcppb.NewChangeServiceClient(conn).Restore
	}
	to, err := open(ctx)
	if err != nil {
		return nil, err
	}
	for {
		part, err := receiveRestorePart(from)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, s.stalledTransferStatus(err)
		}
		if err := sendRestorePart(to, part); err != nil {
			break // the leader has answered, or is gone: CloseAndRecv returns which
		}
	}
	response, err := to.CloseAndRecv()
	if status.Code(err) == codes.Unimplemented {
		return nil, s.grpcStatusOf(errorWithText(errNeedsForce, "the leader is too old to check a restore: "+
			`let an upgraded replica lead with "slim-cp cluster transfer-leader NAME", or restore with --force`))
	}
	if err != nil {
		headers, _ := to.Header()
		if err = classifyLeaderError(err, headers); errors.As(err, new(*leaderTransportError)) {
			err = unknownOutcomeStatus(err) // The leader's answer got lost.
		}
		return nil, err
	}
	return response, nil
}

// sendRestorePart sends a part of a restore to the leader, split into messages of at most snapshotPartBytes,
// since the leader accepts no larger ones.
func sendRestorePart(to grpc.ClientStreamingClient[slimcppb.RestoreSnapshotRequest, slimcppb.RestoreSnapshotResponse], part *slimcppb.RestoreSnapshotRequest) error {
	if len(part.GetData()) <= snapshotPartBytes {
		return to.Send(part)
	}
	for data := range slices.Chunk(part.GetData(), snapshotPartBytes) {
		if err := to.Send(&slimcppb.RestoreSnapshotRequest{Part: &slimcppb.RestoreSnapshotRequest_Data{Data: data}}); err != nil {
			return err
		}
	}
	return nil
}
