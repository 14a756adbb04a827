package southbound_test

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
	"github.com/slim-cp/slim-cp/southbound/roster"
)

func TestTrafficIsKeptOnlyForLinkedGroupsAndEndsWithItsSession(t *testing.T) {
	withRoster(t, func(t *testing.T, r *rig, own *roster.Roster) {
		r.star()
		hub := r.withLinkKey("hub")
		r.withLinkKey("b")
		session := r.session("hub/1")
		wild := &slimcppb.Flow{Messages: 7, MessagesPerSecond: float32(math.NaN()), BytesPerSecond: float32(math.Inf(1))}
		hub.send(note.NewAckMessage(&slimcppb.SidecarNote{Traffic: &slimcppb.TrafficReport{Neighbours: []*slimcppb.NeighbourTraffic{
			{Group: "stranger"}, {Group: "b", Received: wild, Sent: &slimcppb.Flow{BytesPerSecond: -1}}, {Group: "b"},
		}}}))
		synctest.Wait()
		want := &slimcppb.TrafficReport{Neighbours: []*slimcppb.NeighbourTraffic{{Group: "b", Received: &slimcppb.Flow{Messages: 7}, Sent: &slimcppb.Flow{}}}}
		if got := own.Traffic(session); !proto.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		r.replica.as(t, lose(session))
		<-time.After(5 * time.Second)
		if next := r.session("hub/1"); next == session || own.Traffic(session) != nil || !proto.Equal(own.Traffic(next), want) {
			t.Errorf("the stream's session %v has %v", next, own.Traffic(next))
		}
		session = r.session("hub/1")
		hub.send(note.NewAckMessage(&slimcppb.SidecarNote{NodeGone: true}))
		synctest.Wait()
		if got := own.Traffic(session); got != nil {
			t.Errorf("the traffic outlasts the session: %v", got)
		}
	})
}
