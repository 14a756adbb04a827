package reconciler

import (
	"strconv"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// Nobody forwards the first name, since the link has one end. That must not be remembered.
func TestANameIsRoutedOverALinkThatIsNewerThanTheNameBefore(t *testing.T) {
	lag(t, func(l *lagging) {
		l.dialled()
		l.change(1, &slimcppb.NameChange{})
		l.catchUp()
		l.claim(2)
		l.catchUp()
		l.setRoutes()
		link, other := l.pair()
		l.apply(time.Now(), &slimcppb.Command{Payload: &slimcppb.Command_Announce{Announce: &slimcppb.Announce{
			Session: other, Sequence: 3, Changes: []*slimcppb.NameChange{{Name: fsm.Name{C0: "a", C1: "b", C2: "c"}.Proto()}},
		}}})
		l.catchUp()
		l.expect(1, link.SourceNode, setsRoutes, "the route is set")
	})
}

// Nodes choose which groups announce a name, and in which order.
func TestTheForwarderCacheIsBounded(t *testing.T) {
	view, cache := failingPair(t, "n1").View(), forwarderCache{}
	groups := make([]string, 1000)
	for i := range 3 * maxCachedForwarders / len(groups) {
		groups[0] = strconv.Itoa(i)
		cache.of(view, groups)
		if held := len(cache.known) * len(groups); held == 0 || held > maxCachedForwarders+len(groups) {
			t.Fatalf("the cache holds %d group names", held)
		}
	}
}
