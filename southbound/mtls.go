package southbound

import (
	"slices"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sidecar/note"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/internal/neighbours"
)

// sendNeighbours begins to send a sidecar with a link key its lists, unless that has begun (protocol H6).
//
// It does nothing until this replica has applied the registration. Its state is then newer than any list
// that the sidecar had before, so a replica that lags cannot bring an evicted key back.
func (st *stream) sendNeighbours() {
	command := st.registration.command
	if st.sidecar == nil || !command.GetLinkKey() {
		return
	}
	if session, ok := sessionIn(st.service.store.View(), st.sessionName()); !ok || !session.LinkKey {
		return
	}
	st.sidecar.watching.Do(func() {
		site := neighbours.Site{
			Group:   command.GetGroup(),
			Accepts: slices.ContainsFunc(command.GetDetails(), (*slimcppb.ConnectionDetail).GetMtls),
		}
		st.service.neighbours.Watch(st.ctx, site, func(list *slimcppb.NeighbourList) bool {
			return st.outbox.offerNoted(note.Message(&slimcppb.SidecarNote{Neighbours: list}), nil)
		})
	})
}

// renewLinkKey has a sidecar register again whose link key the state could not record before an upgrade
// was finalized. The sidecar has its terms by then, so its node notices nothing.
func (st *stream) renewLinkKey(view *fsm.View) {
	if !st.registration.command.GetLinkKey() || view.ActiveSchema() < fsm.LinkKeySchema {
		return
	}
	if session, ok := sessionIn(view, st.sessionName()); ok && !session.LinkKey {
		st.flush()
		st.end(errUpgraded)
	}
}

func sessionIn(view *fsm.View, name fsm.SessionName) (fsm.Session, bool) {
	node, ok := view.SessionNode(name)
	if !ok {
		return fsm.Session{}, false
	}
	return node.Sessions[slices.IndexFunc(node.Sessions, func(s fsm.Session) bool { return s.Name == name })], true
}
