package northbound

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/budget"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/watch"
)

const (
	// maxWatches bounds the watches of a replica, and maxHostWatches those of one host.
	maxWatches     = 256
	maxHostWatches = 32
	// progressInterval is how soon a watcher learns of an index without events.
	progressInterval = time.Second
	// confirmInterval is how often a watch checks that this replica still follows a leader.
	// A replica that is cut off would look like a quiet fleet.
	confirmInterval = 5 * time.Second
	// streamLifetime ends a stream, so that its caller's credentials are checked again.
	streamLifetime = 10 * time.Minute
)

// Watch streams the changes after an index.
func (s *Service) Watch(request *slimcppb.WatchRequest, stream grpc.ServerStreamingServer[slimcppb.WatchResponse]) error {
	ctx := stream.Context()
	for quota, key := range map[*budget.Quota]string{s.hostWatches: budget.Host(ctx), s.watches: "all"} {
		release, ok := quota.TryAcquire(key)
		defer release()
		if !ok {
			return s.statusOf(fmt.Errorf("%w: a replica serves %d watches, and %d per host", errManyCalls, maxWatches, maxHostWatches))
		}
	}
	watcher, err := s.watcher(ctx, request)
	if err != nil {
		return err
	}
	response := watcher.Progress()
	for begun, confirmed := time.Now(), time.Now(); time.Since(begun) < streamLifetime; {
		if err := sendInTime(ctx, stream, response); err != nil {
			return s.transferStatus(err)
		}
		if response, err = nextResponse(ctx, watcher, response.GetIndex()); err != nil {
			return s.statusOf(err)
		}
		if lastValue(ctx, ConsistencyKey) != Stale && time.Since(confirmed) >= confirmInterval {
			if _, err := s.read(ctx); err != nil {
				return s.statusOf(err)
			}
			confirmed = time.Now()
		}
	}
	return nil
}

// watcher checks a request. Errors carry a gRPC status.
func (s *Service) watcher(ctx context.Context, request *slimcppb.WatchRequest) (*watch.Watcher, error) {
	kinds := request.GetKinds()
	if err := checkKinds(kinds); err != nil {
		return nil, s.statusOf(err)
	}
	view, err := s.view(ctx)
	switch {
	case err != nil:
		return nil, err
	case request.GetIndex() == 0:
		return s.monitor.History.Watch(view.Index(), view.Generation(), kinds...), nil
	case request.GetIndex() > view.Index() && lastValue(ctx, ConsistencyKey) == Stale:
		return nil, s.statusOf(fmt.Errorf("%w, and this replica has not reached the index", errUnconfirmed))
	case request.GetGeneration() != view.Generation() || request.GetIndex() > view.Index():
		return nil, s.statusOf(watch.ErrTooOld)
	}
	return s.monitor.History.Watch(request.GetIndex(), request.GetGeneration(), kinds...), nil
}

func checkKinds(kinds []slimcppb.EventKind) error {
	for i, kind := range kinds {
		if _, known := slimcppb.EventKind_name[int32(kind)]; !known || kind == 0 || i >= len(slimcppb.EventKind_name) {
			return argumentError("kinds: accepted are NODE, LINK, NAME and CLUSTER, each once")
		}
	}
	return nil
}

// nextResponse waits for events, for an index beyond the one that was sent, or for
// confirmInterval.
func nextResponse(ctx context.Context, watcher *watch.Watcher, sent uint64) (*slimcppb.WatchResponse, error) {
	for range confirmInterval / progressInterval {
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
