package sidecar

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// trafficPeriod is the least time between two traffic reports. An unchanged report is repeated after
// trafficRepeat, since a replica that lags behind the log discards the traffic of links that are not in
// its state yet.
const trafficPeriod, trafficRepeat = 2 * time.Second, time.Minute

// reportTraffic sends the replica reports of the traffic on the accepted links, until the attempt ends
// (protocol H12). A report is valid until the next, so an idle hub sends few.
func (a *attachAttempt) reportTraffic(ctx context.Context) {
	sent, sentAt := &slimcppb.TrafficReport{}, time.Now()
	sleep.Every(ctx, trafficPeriod, func() {
		report := note.BoundedTraffic(a.sidecar.options.Traffic(), note.MaxTrafficBytes)
		isDue := !proto.Equal(report, sent) || proto.Size(report) > 0 && time.Since(sentAt) >= trafficRepeat
		if isDue && a.ctx.Err() == nil { // Once the node is gone, the stream is closed for sending.
			sent, sentAt = report, time.Now()
			a.up.send(note.NewAckMessage(&slimcppb.SidecarNote{Traffic: report}))
		}
	})
}
