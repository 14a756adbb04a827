package northbound

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/internal/network/budget"
	"github.com/slim-cp/slim-cp/northbound/watch"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxWatches bounds the watches of a replica, and maxHostWatches those of one host.
	maxWatches     = 256
	maxHostWatches = 32
	// progressInterval is how soon a watcher is told that the log index has advanced, if that produced no events.
	progressInterval = time.Second
	// leaderCheckInterval is how often a watch checks that this replica still follows a leader.
	// Otherwise the watch of a partitioned replica would look like that of a fleet without changes.
	leaderCheckInterval = 5 * time.Second
	// streamLifetime is the time after which a stream ends, so that its caller's credentials are checked again.
	streamLifetime = 10 * time.Minute
)

// Watch streams the events that follow a given log index.
func (s *Service) Watch(request *slimcppb.WatchRequest, stream grpc.ServerStreamingServer[slimcppb.WatchResponse]) error {
	ctx := stream.Context()
	for quota, key := range map[*budget.Quota]string{s.hostWatchQuota: budget.Host(ctx), s.watchQuota: "all"} {
		release, ok := quota.TryAcquire(key)
		defer release()
		if !ok {
			return s.grpcStatusOf(fmt.Errorf("%w: a replica serves %d watches, and %d per host", errTooManyCalls, maxWatches, maxHostWatches))
		}
	}
	watcher, err := s.newWatcher(ctx, request)
	if err != nil {
		return err
	}
	response := watcher.Progress()
	for begun, confirmed := time.Now(), time.Now(); time.Since(begun) < streamLifetime; {
		if err := sendWithTimeout(ctx, stream, response); err != nil {
			return s.stalledTransferStatus(err)
		}
		if response, err = nextWatchResponse(ctx, watcher, response.GetIndex()); err != nil {
			return s.grpcStatusOf(err)
		}
		if lastHeaderValue(ctx, ConsistencyKey) != Stale && time.Since(confirmed) >= leaderCheckInterval {
			if _, err := s.readLinearizable(ctx); err != nil {
				return s.grpcStatusOf(err)
			}
			confirmed = time.Now()
		}
	}
	return nil
}

// newWatcher validates a request and returns its watcher. Errors carry a gRPC status.
func (s *Service) newWatcher(ctx context.Context, request *slimcppb.WatchRequest) (*watch.Watcher, error) {
	kinds := request.GetKinds()
	if err := checkEventKinds(kinds); err != nil {
		return nil, s.grpcStatusOf(err)
	}
	view, err := s.viewForCall(ctx)
	switch {
	case err != nil:
		return nil, err
	case request.GetIndex() == 0:
		return s.monitor.History.Watch(view.Index(), view.Generation(), kinds...), nil
	case request.GetIndex() > view.Index() && lastHeaderValue(ctx, ConsistencyKey) == Stale:
		return nil, s.grpcStatusOf(fmt.Errorf("%w, and this replica has not reached the index", errUnconfirmed))
	case request.GetGeneration() != view.Generation() || request.GetIndex() > view.Index():
		return nil, s.grpcStatusOf(watch.ErrTooOld)
	}
	return s.monitor.History.Watch(request.GetIndex(), request.GetGeneration(), kinds...), nil
}

func checkEventKinds(kinds []slimcppb.EventKind) error {
	for i, kind := range kinds {
		if _, known := slimcppb.EventKind_name[int32(kind)]; !known || kind == 0 || i >= len(slimcppb.EventKind_name) {
			return argumentError("kinds: accepted are NODE, LINK, NAME and CLUSTER, each once")
		}
	}
	return nil
}

// nextWatchResponse returns the next message of a watch. It waits until there are events, the log index
// has moved beyond the index sent, or leaderCheckInterval has passed.
func nextWatchResponse(ctx context.Context, watcher *watch.Watcher, sent uint64) (*slimcppb.WatchResponse, error) {
	for range leaderCheckInterval / progressInterval {
		brief, cancel := context.WithTimeout(ctx, progressInterval)
		response, err := watcher.Next(brief)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return response, err
		}
		if watcher.Progress().GetIndex() != sent {
			break
		}
	}
	return watcher.Progress(), nil
}
