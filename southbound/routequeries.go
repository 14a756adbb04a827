package southbound

import (
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// queryBytesPerSecond has room for about 5,000 route queries of one sidecar.
	queryBytesPerSecond = 512 << 10
	// queryElectionTime is how long a replica may know no leader before it tells sidecars not to wait for one.
	queryElectionTime = 5 * time.Second
)

// takeRouteQueries passes a sidecar's queries on to the leader (protocol H14). The sidecar repeats those that
// get lost, so nothing is kept here.
func (st *stream) takeRouteQueries(asked *slimcppb.RouteQueries) {
	if st.sidecar.queryBytes == nil {
		st.sidecar.queryBytes = rate.NewLimiter(queryBytesPerSecond, queryBytesPerSecond)
	}
	if size := proto.Size(asked); size > note.MaxQueryBytes || !st.sidecar.queryBytes.AllowN(time.Now(), size) {
		return
	}
	if known, since := st.service.proposer.LeaderKnown(); !known && time.Since(since) >= queryElectionTime {
		st.giveUp(asked.GetQueries())
		return
	}
	st.service.tell(func(hooks *Hooks) sessionHook {
		if hooks.RouteQueries == nil {
			return nil
		}
		return func(nodeID string, session fsm.SessionName) { hooks.RouteQueries(nodeID, session, asked.GetQueries()) }
	}, st.registration.nodeID, st.sessionName())
}

// giveUp answers queries in the place of a leader.
func (st *stream) giveUp(queries []*slimcppb.RouteQuery) {
	answers := &slimcppb.RouteAnswers{}
	for _, query := range queries {
		answers.GivenUp = append(answers.GivenUp, query.GetId())
	}
	st.outbox.offer(note.Message(&slimcppb.SidecarNote{RouteAnswers: answers}))
}
