package traffic

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/links/outbox"
)

func emptyOutbox() outbox.State { return outbox.State{} }

// hold gives the link's outbox a state, for a time.
func (l *link) hold(state outbox.State, duration time.Duration) {
	l.outbox.Store(&state)
	<-time.After(duration)
}

func TestCongestionOfSentMessagesIsThatOfTheOutbox(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		outbox.State
		lasts time.Duration
		want  slimcppb.Congestion
		logs  bool
	}{
		"a hung site":               {outbox.State{Messages: 9, Wait: 8 * s, LacksCredit: true}, 8 * s, notTaken, true},
		"a site at full speed":      {outbox.State{Messages: 9, Wait: 7 * s, LacksCredit: true}, 8 * s, saturated, false},
		"a slow line":               {outbox.State{Messages: 9, Wait: 8 * s}, 8 * s, saturated, true},
		"a short wait for the line": {outbox.State{Messages: 9, Wait: 3 * s}, 3 * s, flows, false},
	} {
		withLink(t, func(t *testing.T, l *link) {
			l.hold(c.State, c.lasts)
			if got, back := l.flow(sent).GetCongestion(), l.flow(received).GetCongestion(); got != c.want || back != flows {
				t.Errorf("%s: %v, and %v the other way; want %v", name, got, back, c.want)
			}
			l.hold(outbox.State{Messages: 1, Wait: s}, s)
			l.flow(sent)
			stalled := l.log.String()
			l.hold(outbox.State{}, 6*s)
			if l.flow(sent).GetCongestion() != flows || c.logs != strings.HasSuffix(stalled, "does not take its messages: group=rome\n") ||
				c.logs != strings.HasSuffix(l.log.String(), "takes its messages again: group=rome\n") {
				t.Errorf("%s: afterwards the flow is %v, and the log is:\n%s", name, l.flow(sent), &l.log)
			}
		})
	}
}

func TestDropsAreRecentForFiveMinutesAndOutlastAConnection(t *testing.T) {
	withLink(t, func(t *testing.T, l *link) {
		want := func(want *slimcppb.Outbox) {
			t.Helper()
			if got := l.flow(sent).GetOutbox(); !proto.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
		l.hold(outbox.State{Dropped: 3}, 4*time.Minute)
		l.hold(outbox.State{Messages: 2, Bytes: 700, Wait: 2500 * time.Millisecond, HoldsBack: true, Dropped: 5}, time.Second)
		want(&slimcppb.Outbox{Messages: 2, Bytes: 700, WaitSeconds: 2, HoldsBack: true, DroppedMessages: 5, RecentlyDropped: 5})
		l.outbox.Store(&outbox.State{Dropped: 6, Lost: 2})
		l.end()
		<-time.After(time.Minute)
		l.connect()
		l.hold(outbox.State{}, 4*time.Minute-time.Second)
		want(&slimcppb.Outbox{DroppedMessages: 6, RecentlyDropped: 6})
		l.hold(outbox.State{}, 2*time.Second)
		want(&slimcppb.Outbox{DroppedMessages: 6})
		l.hold(outbox.State{Dropped: 1}, time.Second)
		want(&slimcppb.Outbox{DroppedMessages: 7, RecentlyDropped: 1})
		if log := l.log.String(); strings.Count(log, "dropping messages") != 2 || !strings.Contains(log, "lost with its connection: group=rome messages=2") {
			t.Errorf("the log is:\n%s", log)
		}
	})
}
