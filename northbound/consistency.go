package northbound

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
)

// Metadata keys of the API.
const (
	// ConsistencyKey is the request header by which a caller chooses a linearizable or a stale read.
	ConsistencyKey = "slimcp-consistency"
	// IndexKey is the response header with the Raft log index of the state that a list shows.
	IndexKey = "slimcp-index"
	// GenerationKey is the response header with the generation of the state that a list shows. A watch
	// can start from that generation and the index in IndexKey.
	GenerationKey = "slimcp-generation"
	// AgeKey is the response header with the milliseconds by which a stale list may be behind: the age
	// of the last command that this replica has applied. In a quiet cluster that overstates the lag.
	AgeKey = "slimcp-age-ms"
)

// Values of ConsistencyKey. Without that header a read is linearizable.
const (
	Linearizable = "linearizable"
	Stale        = "stale"
)

// readTimeout bounds the wait for the leader to confirm that a read is linearizable. Together with
// listTimeout it stays below the 15 s after which slimctl gives up.
const readTimeout = 4 * time.Second

// requestedConsistency returns the read consistency that the caller requested, by default Linearizable.
func requestedConsistency(ctx context.Context) (string, error) {
	values := metadata.ValueFromIncomingContext(ctx, ConsistencyKey)
	if len(values) == 0 {
		return Linearizable, nil
	}
	switch last := values[len(values)-1]; last {
	case Linearizable, Stale:
		return last, nil
	default:
		return "", status.Errorf(codes.InvalidArgument, "%s %q: accepted are %q and %q", ConsistencyKey, shortenValue(last), Linearizable, Stale)
	}
}

type inProcessCallKey struct{}

// Local marks a context as that of a call from within this process. Such a call reads the replica's own
// copy of the state, without asking the leader.
func Local(ctx context.Context) context.Context {
	return context.WithValue(ctx, inProcessCallKey{}, true)
}

// viewForCall returns the state in the consistency that the caller requested, and puts its index into
// the response headers. Errors carry a gRPC status.
func (s *Service) viewForCall(ctx context.Context) (*fsm.View, error) {
	if ctx.Value(inProcessCallKey{}) != nil {
		return s.reader.View(), nil
	}
	wanted, err := requestedConsistency(ctx)
	if err != nil {
		return nil, err
	}
	if wanted == Stale {
		view := s.reader.View()
		return view, grpc.SetHeader(ctx, s.staleHeaders(view))
	}
	view, err := s.readLinearizable(ctx)
	if err != nil {
		return nil, s.grpcStatusOf(err)
	}
	return view, grpc.SetHeader(ctx, indexHeader(view))
}

func (s *Service) readLinearizable(ctx context.Context) (*fsm.View, error) {
	limit := timeoutWithinDeadline(ctx, readTimeout)
	bounded, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	bounded, stop := s.whileQuorum(bounded)
	defer stop()
	view, err := s.reader.Read(bounded)
	err = explainQuorumLoss(bounded, err)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return nil, fmt.Errorf("%w within %v", errUnconfirmed, limit)
	}
	return view, err
}

// explainQuorumLoss replaces err with the NoLeaderError that ended ctx, if there is one. That error
// explains why this replica gets no leader. cluster.ErrUnknownOutcome is kept, since the change may still
// take effect.
func explainQuorumLoss(ctx context.Context, err error) error {
	var lost *cluster.NoLeaderError
	if err == nil || errors.Is(err, cluster.ErrUnknownOutcome) || !errors.As(context.Cause(ctx), &lost) {
		return err
	}
	return lost
}

// timeoutWithinDeadline returns how long a call waits for the cluster: limit, or four fifths of the
// caller's remaining time if that is less. Failing before the caller's deadline lets the error give the
// reason; otherwise the caller would see only DeadlineExceeded.
func timeoutWithinDeadline(ctx context.Context, limit time.Duration) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		limit = min(limit, (left - left/5).Round(10*time.Millisecond))
	}
	return limit
}

func indexHeader(view *fsm.View) metadata.MD {
	return metadata.Pairs(IndexKey, strconv.FormatUint(view.Index(), 10), GenerationKey, strconv.FormatUint(view.Generation(), 10))
}

func (s *Service) staleHeaders(view *fsm.View) metadata.MD {
	headers := indexHeader(view)
	if stamped := view.Clock(); !stamped.IsZero() {
		age := max(s.now().Sub(stamped), 0)
		headers.Set(AgeKey, strconv.FormatInt(age.Milliseconds(), 10))
	}
	return headers
}
