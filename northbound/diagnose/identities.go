package diagnose

import (
	"bytes"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/fsm/channelids"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// sharedIdentityAfter is how long two nodes must have announced one instance id before that gets a
// warning. An agent that moves with its id is at both for a moment.
const sharedIdentityAfter = time.Minute

// checkSharedIdentities warns of each instance id that stays announced at two connected nodes, for
// maxServices services at most. An id follows from the application's identity, so two instances share
// one, and the messages of a session go to either. The members of a channel share its ids on purpose.
func (c *checker) checkSharedIdentities() (all Findings) {
	var last fsm.Name
	for record := range c.view.Names() {
		service := record.Name
		service.ID = fsm.NoInstance
		if len(record.Announcers) < 2 || isReserved(record.Name.ID) || service == last || c.now.Sub(record.UpdatedAt) < sharedIdentityAfter {
			continue
		}
		announcers := c.connectedAnnouncers(record)
		if len(announcers) < 2 {
			continue
		}
		if last = service; channelids.CountOf(c.view, service).HasTwoSharedIDs() {
			continue
		}
		one, other := announcers[0], announcers[1]
		all.add(newFinding(slimcppb.Reason_REASON_SHARED_IDENTITY, serviceSubject(fsm.ServiceOf(service)),
			"instances of %s at nodes %s and %s have the same id, so calls to them can be lost", fsm.ServiceOf(service), one.NodeID, other.NodeID).
			withGroups(one.Group, other.Group).withRelated(nodeSubject(one.NodeID), nodeSubject(other.NodeID)))
		if len(all) == maxServices {
			break
		}
	}
	return all
}

// isReserved reports whether an id is NoInstance or one of the ids just below it, which all applications
// share. A channel of SLIM 2 has two of them.
func isReserved(id fsm.InstanceID) bool { return bytes.HasPrefix(id[:], fsm.NoInstance[1:]) }

// connectedAnnouncers returns the announcers of a name that are connected, and have not withdrawn it.
func (c *checker) connectedAnnouncers(record *fsm.NameRecord) (announcers []fsm.Announcer) {
	for _, announcer := range record.Announcers {
		if node, ok := c.cachedNode(announcer.NodeID); ok && node.Connected() && announcer.UnverifiedAt == 0 {
			announcers = append(announcers, announcer)
		}
	}
	return announcers
}
