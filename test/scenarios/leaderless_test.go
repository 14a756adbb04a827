package scenarios_test

import (
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	"github.com/slim-cp/slim-cp/test/rig/bubble"
	"github.com/slim-cp/slim-cp/test/rig/world"
)

// Without a quorum, a link that is dialled again carries the replies too. The next leader finds
// every route set once, and can delete it (protocol C3).
func TestLinkThatIsDialledWithoutALeaderWorksBothWays(t *testing.T) {
	for name, reconnect := range map[string]func(source, acceptor *simulator.Node){
		"the source reconnects": func(source, _ *simulator.Node) { source.CloseStream() },
		"both ends reconnect": func(source, acceptor *simulator.Node) {
			source.CloseStream()
			acceptor.CloseStream()
		},
		"the source reconnects twice": func(source, _ *simulator.Node) {
			source.CloseStream()
			bubble.Pass(5 * time.Second)
			source.CloseStream()
		},
		"the accepting end reconnects, and keeps its routes": func(_, acceptor *simulator.Node) { acceptor.CloseStream() },
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
				source, acceptor := oneLink(w)
				x, y := world.Name("x"), world.Name("y")
				source.Announce(x)
				acceptor.Announce(y)
				w.Settle()
				w.Resign()
				reconnect(source, acceptor)
				bubble.Pass(4 * time.Second)
				if there, back := arrivals(t, w, source.ID(), y, acceptor.ID()), arrivals(t, w, acceptor.ID(), x, source.ID()); there != 1 || back != 1 {
					t.Errorf("%d arrivals at the accepting end, and %d at the source", there, back)
				}
				w.Lead()
				w.Settle()
				if doubled := w.Network.Duplicates(); len(doubled) > 0 {
					t.Errorf("set twice: %v", doubled)
				}
				source.Withdraw(x)
				w.Settle()
			})
		})
	}
}

// A leader that comes while the replica waits for a node's lists sets the routes alone.
func TestLeaderThatComesWhileAReplicaReadsListsSetsTheRoutesAlone(t *testing.T) {
	world.Run(t, noSweep(world.Options{}), func(t *testing.T, w *world.World) {
		source, acceptor := oneLink(w)
		source.Announce(world.Name("x"))
		w.Settle()
		w.Resign()
		source.CloseStream()
		bubble.Pass(time.Second)
		acceptor.Stall(true)
		bubble.Pass(3 * time.Second)
		w.Lead()
		bubble.Pass(time.Second)
		acceptor.Stall(false)
		w.Settle()
		if doubled := w.Network.Duplicates(); len(doubled) > 0 {
			t.Errorf("set twice: %v", doubled)
		}
	})
}
