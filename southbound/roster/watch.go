package roster

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// memberPollInterval is how often the roster reads the list of members, and retries a member that
	// has not responded.
	memberPollInterval = 500 * time.Millisecond
	// pageBatchDelay is the least time between two pages sent to a watcher. It batches changes, so that
	// a fleet which registers at once does not cost a page for each node.
	pageBatchDelay = 200 * time.Millisecond
	// trafficBatchDelay is how long a change of traffic waits before the page is sent. It batches
	// traffic reports, which arrive continuously.
	trafficBatchDelay = time.Second
)

// Register adds the roster's gRPC service to the server that other replicas connect to.
func (r *Roster) Register(registrar grpc.ServiceRegistrar) {
	slimcppb.RegisterRosterServiceServer(registrar, r)
}

// WatchRoster streams this replica's page (its address and sidecar reports) to another replica: at
// once, and again after changes.
func (r *Roster) WatchRoster(_ *slimcppb.WatchRosterRequest, stream grpc.ServerStreamingServer[slimcppb.RosterPage]) error {
	for ctx := stream.Context(); ; {
		r.mu.Lock()
		own, changed, trafficChanged := r.pages[r.options.ReplicaID].toProto(), r.ownPageChanged, r.trafficChanged
		r.mu.Unlock()
		if err := stream.Send(own); err != nil {
			return err
		}
		sleep.For(ctx, pageBatchDelay)
		if !awaitPageChange(ctx, changed, trafficChanged) {
			return status.FromContextError(ctx.Err()).Err()
		}
	}
}

// awaitPageChange blocks until this replica's page must be sent again: at once after a change, or
// trafficBatchDelay after a change of traffic only. It returns false if the context ends first.
func awaitPageChange(ctx context.Context, changed, trafficChanged <-chan struct{}) bool {
	var trafficDue <-chan time.Time
	for {
		select {
		case <-trafficChanged:
			trafficChanged, trafficDue = nil, time.After(trafficBatchDelay)
		case <-trafficDue:
			return true
		case <-changed:
			return true
		case <-ctx.Done():
			return false
		}
	}
}

// Run watches the pages of the other members until the context ends.
func (r *Roster) Run(ctx context.Context) {
	var watchers sync.WaitGroup
	defer watchers.Wait()
	stops := map[string]context.CancelFunc{}
	sleep.EveryAligned(ctx, memberPollInterval, func() {
		members := r.options.Members()
		for id, stop := range stops {
			if !slices.Contains(members, id) {
				stop()
				delete(stops, id)
			}
		}
		for _, id := range members {
			if id != r.options.ReplicaID && stops[id] == nil {
				whileMember, stop := context.WithCancel(ctx)
				stops[id] = stop
				watchers.Go(func() { r.watchMember(whileMember, id) })
			}
		}
	})
}

// watchMember keeps the copy of one member's page up to date until the context ends, and then deletes it.
func (r *Roster) watchMember(ctx context.Context, id string) {
	for pause := time.Duration(0); sleep.For(ctx, pause); pause = memberPollInterval {
		err := r.receivePages(ctx, id)
		r.mu.Lock()
		if p := r.pages[id]; p != nil { // Drop the member's reports but keep its address, at which it will probably return.
			p.reports, p.traffic = nil, nil
		}
		r.mu.Unlock()
		r.options.Logger.Trace("not watching the page of a member", "replica", id, "error", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.pages, id)
}

// receivePages stores each page that a member streams, and returns the error that ended the stream. The
// cluster port's keepalive pings end a dead stream.
func (r *Roster) receivePages(ctx context.Context, id string) error {
	conn, err := r.options.Conn(id)
	if err != nil {
		return err
	}
	stream, err := slimcppb.NewRosterServiceClient(conn).WatchRoster(ctx, &slimcppb.WatchRosterRequest{})
	if err != nil {
		return err
	}
	for {
		message, err := stream.Recv()
		if err != nil {
			return err
		}
		p := pageFromProto(message)
		r.mu.Lock()
		r.pages[id] = p
		r.mu.Unlock()
	}
}
