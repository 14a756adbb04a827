package southbound

import (
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

const (
	// queryBytesPerSecond limits a sidecar's queries whether the routes of a name are set, to about
	// 5,000 a second.
	queryBytesPerSecond = 512 << 10
	// queryNoLeaderTimeout is how long a replica may be without a leader before it answers a sidecar's
	// route queries itself, so that the sidecar stops waiting for routes.
	queryNoLeaderTimeout = 5 * time.Second
)

// handleRouteQueries forwards to the leader a sidecar's queries whether the routes of names are set
// (protocol H14). The sidecar repeats queries that get lost, so nothing is stored here.
func (st *stream) handleRouteQueries(queries *slimcppb.RouteQueries) {
	if st.sidecar.queryLimiter == nil {
		st.sidecar.queryLimiter = rate.NewLimiter(queryBytesPerSecond, queryBytesPerSecond)
	}
	if size := proto.Size(queries); size > note.MaxQueryBytes || !st.sidecar.queryLimiter.AllowN(time.Now(), size) {
		return
	}
	if known, since := st.service.proposer.LeaderKnown(); !known && time.Since(since) >= queryNoLeaderTimeout {
		st.giveUpQueries(queries.GetQueries())
		return
	}
	st.service.callHooks(func(hooks *Hooks) sessionHook {
		if hooks.RouteQueries == nil {
			return nil
		}
		return func(nodeID string, session fsm.SessionName) {
			hooks.RouteQueries(nodeID, session, queries.GetQueries())
		}
	}, st.registration.nodeID, st.sessionName())
}

// giveUpQueries answers a sidecar's route queries without confirming any route, so that it stops
// waiting. It is used when there is no leader to answer them.
func (st *stream) giveUpQueries(queries []*slimcppb.RouteQuery) {
	answers := &slimcppb.RouteAnswers{}
	for _, query := range queries {
		answers.GivenUp = append(answers.GivenUp, query.GetId())
	}
	st.outbox.offer(note.NewAckMessage(&slimcppb.SidecarNote{RouteAnswers: answers}))
}
