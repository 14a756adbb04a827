package northbound

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/internal/sleep"
)

const (
	// leaderTimeout bounds the wait for a leader.
	leaderTimeout = readTimeout
	// leaderPollInterval is how often a call that waits for a leader checks again.
	leaderPollInterval = 50 * time.Millisecond
	// answeredByKey is a header of every response on the cluster port. If it is present, an error came
	// from the other replica and not from the transport.
	answeredByKey = "slimcp-answered-by"
)

// Leader finds the replica that leads.
type Leader interface {
	ReplicaID() string
	// Leadership reports whether this replica leads, and in which term.
	Leadership() (leading bool, term uint64)
	// LeaderConn returns the connection to the cluster port of the replica that
	// leads. It returns cluster.ErrNoLeader if nobody leads or this replica does.
	// Bulk transfers have a connection of their own.
	LeaderConn(bulk bool) (conn *grpc.ClientConn, leaderID string, err error)
}

// runAtLeader answers a call that only the leader can answer. On the leader it calls the function
// local. Any other replica forwards the call to the leader under the same method name. Errors carry a
// gRPC status.
func runAtLeader[Response any](
	ctx context.Context, s *Service, method string, request proto.Message, local func(context.Context) (*Response, error),
) (*Response, error) {
	conn, err := s.leaderConn(ctx, false)
	if err != nil {
		return nil, s.grpcStatusOf(err)
	}
	if conn == nil {
		s.setAnsweredByHeader(ctx)
		return local(ctx)
	}
	response := new(Response)
	var headers metadata.MD
	if err := conn.Invoke(forwardingContext(ctx), method, request, response, grpc.Header(&headers)); err != nil {
		return nil, classifyLeaderError(err, headers)
	}
	forwardHeaders(ctx, headers)
	return response, nil
}

// forwardHeaders copies the headers that describe another replica's answer into the response to the caller.
func forwardHeaders(ctx context.Context, headers metadata.MD) {
	for _, key := range []string{IndexKey, ChangedKey} {
		if values := headers.Get(key); len(values) > 0 {
			_ = grpc.SetHeader(ctx, metadata.Pairs(key, values[0]))
		}
	}
}

// leaderConn returns the connection to the leader, and waits up to leaderTimeout for a leader. It
// returns nil if the call must be answered here: this replica leads, or another replica has already
// forwarded the call, which travels one hop only.
func (s *Service) leaderConn(ctx context.Context, bulk bool) (*grpc.ClientConn, error) {
	if s.cluster == nil || isCallFromReplica(ctx) {
		return nil, nil
	}
	patient, cancel := context.WithTimeout(ctx, timeoutWithinDeadline(ctx, leaderTimeout))
	defer cancel()
	patient, stop := s.whileQuorum(patient)
	defer stop()
	for {
		if leading, _ := s.cluster.Leadership(); leading {
			return nil, nil
		}
		conn, _, err := s.cluster.LeaderConn(bulk)
		if err == nil {
			err = cluster.WaitConnected(patient, conn)
		}
		if err == nil {
			return conn, nil
		}
		if !sleep.For(patient, leaderPollInterval) {
			return nil, cmp.Or(ctx.Err(), explainQuorumLoss(patient, err))
		}
	}
}

// setAnsweredByHeader sets the header answeredByKey on a response to another replica.
func (s *Service) setAnsweredByHeader(ctx context.Context) {
	if s.cluster != nil && isCallFromReplica(ctx) {
		_ = grpc.SetHeader(ctx, metadata.Pairs(answeredByKey, s.cluster.ReplicaID()))
	}
}

// leaderTransportError means that a forwarded call failed between this replica and the leader, so that
// the leader's answer is not known.
type leaderTransportError struct{ cause error }

func (e *leaderTransportError) Error() string { return "the leader did not answer: " + e.cause.Error() }
func (e *leaderTransportError) Unwrap() error { return e.cause }

// GRPCStatus returns a status with the cause's code, and a message that the leader did not answer.
func (e *leaderTransportError) GRPCStatus() *status.Status {
	return status.New(status.Code(e.cause), truncateStatusText("the leader did not answer: "+status.Convert(e.cause).Message()))
}

// classifyLeaderError returns err unchanged if the leader sent it, and otherwise wraps it in a
// leaderTransportError. ResourceExhausted counts as sent by the leader: a call for which the leader has
// no memory is refused before it is read, so it surely had no effect.
func classifyLeaderError(err error, headers metadata.MD) error {
	if len(headers.Get(answeredByKey)) == 0 && status.Code(err) != codes.ResourceExhausted {
		return &leaderTransportError{cause: err}
	}
	return err
}

// unknownOutcomeStatus returns the status for a forwarded change that failed in transit, and whose
// outcome is therefore unknown.
func unknownOutcomeStatus(broken error) error {
	return status.Error(codes.Aborted, truncateStatusText((&cluster.UnknownOutcomeError{Cause: broken}).Error()))
}

// runChangeAtLeader runs a change on the leader, and forwards it there if this replica does not lead.
// The replica that the operator called writes the line in the audit log. A change that fails in transit
// has an unknown outcome.
func runChangeAtLeader[Response any](
	ctx context.Context, s *Service, action string, subject []any, method string, request proto.Message,
	local func(context.Context) (*Response, error),
) (*Response, error) {
	response, err := runAtLeader(ctx, s, method, request, local)
	if broken, ok := errors.AsType[*leaderTransportError](err); ok {
		err = unknownOutcomeStatus(broken)
	}
	if !isCallFromReplica(ctx) {
		s.logAndStoreAudit(ctx, action, subject, err)
	}
	return response, err
}
