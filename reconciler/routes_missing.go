package reconciler

import (
	"fmt"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/reconciler/internal/linkstate"
	"github.com/slim-cp/slim-cp/reconciler/internal/resync"
)

// disagreeAfter is how often in a row a node may say that it has no connection
// of a link which its other end lists (protocol C10).
const disagreeAfter = 3

// connectionMissing handles an answer in which a node says, once or more often,
// that it has no connection of a link. The answer is about the connection of the
// view by which the command was made. The lists of both ends tell what is left of
// it; the routes over it wait.
func (d *routeDriver) connectionMissing(sent *fsm.View, linkID string) {
	view, state := d.l.view(), d.linkStates.Of(linkID)
	dialled := linkstate.DialledBy(sent, linkID)
	link, ok := view.Link(linkID)
	if ok && dialled != linkstate.DialledBy(view, linkID) {
		// The source has registered again since, and dials the link anew: of that
		// connection nothing was said. The link's change has marked its routes.
		state.Missing = 0
		return
	}
	if ok && !hasSession(view, link.SourceNode) {
		// The ends do not disagree. The source comes back, or who takes over from
		// it dials the same link.
		d.backOffRoutes(linkID, time.Second, dialled)
		return
	}
	asked := state.RouteBackoff.Since
	state.Missing++
	d.backOffRoutes(linkID, min(time.Second<<(min(state.Missing, 6)-1), 30*time.Second), dialled)
	if !ok {
		return
	}
	d.logger.Info("node has no connection for a link", "link", linkID, "times", state.Missing)
	// A source that has said nothing since it was asked does not disagree: it may have lost power.
	if state.Missing >= disagreeAfter && d.l.silence.AnsweredSince(link.SourceNode, asked) {
		d.endsDisagree(view, link)
		return
	}
	if link.SourceNode != d.id {
		d.l.timers.Add(readTimer(resync.LinkInDoubt, linkID))
	}
}

// endsDisagree replaces a link of which the node has no connection, although the other end has one. If two
// processes use the id of the accepting node and this one lacks most links, the neighbours dial the other one. A new
// link would go there too. So the commands go there, and the link stays (protocol S8).
func (d *routeDriver) endsDisagree(view *fsm.View, link *fsm.Link) {
	again := timerKey(timerMark, d.id)
	node, ok := view.Node(d.id)
	switch {
	case !ok || link.SourceNode == d.id || !node.SharesID() || d.hasMostLinks(view):
		d.l.hubs.OnLinkMissing(d.id)
		d.l.replaceLink(link, fmt.Sprintf("ends disagree: %s lists no connection, %s does", d.id, link.PeerOf(d.id)), again)
	case node.CanPassCommands() && time.Since(d.passedAt) >= proposeRetryDelay: // One answer may be about many links.
		d.passedAt = time.Now()
		d.logger.Info("passing the commands to another process with the node's id", "missing_link", link.ID)
		pass := &slimcppb.Command_PassCommands{PassCommands: &slimcppb.PassCommands{NodeId: d.id, Session: d.session.Name.Proto()}}
		d.l.proposeWithRetry(&slimcppb.Command{Schema: fsm.DuplicateSchema, Payload: pass}, again)
	}
}

// hasMostLinks reports whether the node has the connections of more than half of the links that it should have accepted.
func (d *routeDriver) hasMostLinks(view *fsm.View) bool {
	var wanted, held int
	for link := range view.LinksOf(d.id) {
		if link.DestNode != d.id || link.Status != fsm.LinkApplied {
			continue
		}
		wanted++
		if connection, ok := d.mirror.Link(link.ID); ok && connection.Number != 0 {
			held++
		}
	}
	return 2*held > wanted
}

// backOffRoutes keeps routes over a link back for a while. The lists come first.
func (d *routeDriver) backOffRoutes(linkID string, delay time.Duration, dialled fsm.SessionName) {
	d.linkStates.Of(linkID).RouteBackoff = linkstate.RouteBackoff{Since: time.Now(), Until: time.Now().Add(delay), Dialled: dialled}
	d.after(timerMark, delay)
	d.reads.Request(resync.ConnectionMissing)
}
