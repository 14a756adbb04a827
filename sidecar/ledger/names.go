package ledger

import (
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

const (
	// maxNameBytes bounds the total size of the node's own names. It is enough for about 200,000.
	maxNameBytes = 16 << 20
	// maxNotices and maxNoticeBytes bound the announcements and withdrawals that are kept for
	// resending. If more were resent at once, a replica would treat them as a burst, after which the
	// leader reads the node's route list anyway (protocol N8).
	maxNotices     = 64
	maxNoticeBytes = 256 << 10
	// A node that has sent more than maxNotices announcements and withdrawals within burstWindow may
	// have dropped some.
	burstWindow = 2 * time.Second
	// maxListNameChanges bounds the name changes that are recorded while one route list is pending.
	maxListNameChanges = 4096
)

// nameSet counts the applications that may serve each encoded name.
type nameSet struct {
	appCountByName map[string]int
	bytes          int
}

func newNameSet() *nameSet { return &nameSet{appCountByName: map[string]int{}} }

// add counts one more application for a name. It returns false if the set exceeds maxNameBytes.
func (s *nameSet) add(name string) bool {
	if s.appCountByName[name]++; s.appCountByName[name] == 1 {
		s.bytes += len(name)
	}
	return s.bytes <= maxNameBytes
}

// remove deletes a name if exactly one application has served it. Otherwise it returns false, since the
// name may still be served: a node withdraws a name even if another of its applications has it
// (protocol N7).
func (s *nameSet) remove(name string) bool {
	if s.appCountByName[name] != 1 {
		return false
	}
	delete(s.appCountByName, name)
	s.bytes -= len(name)
	return true
}

// nameChange is the announcement or withdrawal of one name.
type nameChange struct {
	name      string
	announced bool
}

// applyChanges applies the announcements and withdrawals that happened while a route list was being
// read, and that the list may already include. It returns false if the result is ambiguous or too
// large.
func (s *nameSet) applyChanges(changes []nameChange) bool {
	for _, c := range changes {
		if c.announced && !s.add(c.name) {
			return false
		}
		if !c.announced && s.appCountByName[c.name] > 0 && !s.remove(c.name) {
			return false
		}
	}
	return true
}

// Notice is a numbered message in which the node announces or withdraws names.
type Notice struct {
	Number uint64
	// Announced and Withdrawn are the message's names. The caller must not modify them.
	Announced, Withdrawn []*controllerpb.Route

	// addedNames and removed are the encoded names that the notice has added to and removed from the ledger.
	addedNames, removedNames []string
	bytes                    int
}

// noticeJournal keeps the node's announcements and withdrawals for resending, until a replica confirms
// that they are in the Raft log.
type noticeJournal struct {
	notices []Notice
	bytes   int
	// lastNumber is the sequence number of the newest notice. confirmedNumber is the highest one known
	// to be in the cluster's log.
	lastNumber, confirmedNumber uint64
	// lastDroppedNumber is the sequence number of the newest announcement or withdrawal that cannot be
	// resent. Until a replica confirms that number, a new replica must be sent all of the node's names.
	lastDroppedNumber uint64
	// arrivalTimes is a ring buffer of when the latest notices arrived, indexed by sequence number
	// modulo its length.
	arrivalTimes [maxNotices]time.Time
}

// dropAll discards all notices in the journal, so that they cannot be resent.
func (j *noticeJournal) dropAll() {
	j.notices, j.bytes, j.lastDroppedNumber = nil, 0, max(j.lastDroppedNumber, j.lastNumber)
}

// RecordNotice records an announcement or withdrawal of the node, and returns its sequence number. Call
// it for each, whether or not a replica gets it.
func (l *Ledger) RecordNotice(command *controllerpb.ConfigurationCommand) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	j := &l.journal
	j.lastNumber++
	notice := Notice{Number: j.lastNumber, Announced: command.GetRoutesToSet(), Withdrawn: command.GetRoutesToDelete(), bytes: proto.Size(command)}
	if earlier := &j.arrivalTimes[j.lastNumber%maxNotices]; !earlier.IsZero() && time.Since(*earlier) < burstWindow {
		l.invalidateNames()
	}
	j.arrivalTimes[j.lastNumber%maxNotices] = time.Now()

	for _, route := range notice.Announced {
		if name, ok := encodeName(route.GetName()); ok && route.LinkId == nil && l.recordAnnouncement(name) {
			notice.addedNames = append(notice.addedNames, name)
		}
	}
	for _, route := range notice.Withdrawn {
		if name, ok := encodeName(route.GetName()); ok && l.recordWithdrawal(name) {
			notice.removedNames = append(notice.removedNames, name)
		}
	}
	j.notices = append(j.notices, notice)
	j.bytes += notice.bytes
	if l.ownNames == nil || len(j.notices) > maxNotices || j.bytes > maxNoticeBytes {
		j.dropAll()
	}
	return notice.Number
}

// CountForeignNames counts the routes whose names are not known to be the node's own. A node withdraws
// such names when it loses a link.
func (l *Ledger) CountForeignNames(routes []*controllerpb.Route) (count int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, route := range routes {
		if name, ok := encodeName(route.GetName()); ok && l.estimatedNames.appCountByName[name] == 0 {
			count++
		}
	}
	return count
}

// recordAnnouncement records an announced name, and reports whether it is new to the ledger.
func (l *Ledger) recordAnnouncement(name string) bool {
	l.recordInPendingLists(nameChange{name, true})
	if l.estimatedNames.bytes > maxNameBytes || !l.estimatedNames.add(name) {
		l.ownNames = nil
	}
	return l.ownNames != nil && l.ownNames.appCountByName[name] == 1
}

// OwnNameHashes returns the hashes of the names that the node announces. It may include names that have
// ended since the last route list.
func (l *Ledger) OwnNameHashes() map[[3]uint64]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	services := map[[3]uint64]bool{}
	for encoded := range l.estimatedNames.appCountByName {
		var name dataplanepb.Name
		_ = proto.Unmarshal([]byte(encoded), &name) // Unmarshal cannot fail, since the ledger has encoded the name itself.
		hashes := name.GetName()
		services[[3]uint64{hashes.GetComponent_0(), hashes.GetComponent_1(), hashes.GetComponent_2()}] = true
	}
	return services
}

// recordWithdrawal records a withdrawn name, and reports whether the node has certainly stopped serving
// it. That is uncertain if the node also routes the name, since it withdraws each name of a lost link,
// even its own (protocol N7). An uncertain withdrawal makes the ledger stale.
func (l *Ledger) recordWithdrawal(name string) bool {
	if l.ownNames == nil || l.routes == nil || l.routes.hasRouteFor(name) || !l.ownNames.remove(name) {
		l.invalidateNames()
		l.invalidateRoutes()
		return false
	}
	l.recordInPendingLists(nameChange{name, false})
	return true
}

func (l *Ledger) recordInPendingLists(c nameChange) {
	for list := range l.pendingLists {
		if len(list.nameChanges) == maxListNameChanges {
			list.names = nil
		} else {
			list.nameChanges = append(list.nameChanges, c)
		}
	}
}

// invalidateNames marks the ledger's names as stale, and also those of every route list that is still
// arriving. Call it after a change of names that those lists may have missed too.
func (l *Ledger) invalidateNames() {
	l.ownNames = nil
	for list := range l.pendingLists {
		list.names = nil
	}
}

// ConfirmNoticesUpTo stops keeping the announcements and withdrawals up to a sequence number, once a
// replica has confirmed that they are in the Raft log.
func (l *Ledger) ConfirmNoticesUpTo(number uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	j := &l.journal
	j.confirmedNumber = max(j.confirmedNumber, min(number, j.lastNumber))
	j.notices = slices.DeleteFunc(j.notices, func(notice Notice) bool {
		if notice.Number > j.confirmedNumber {
			return false
		}
		j.bytes -= notice.bytes
		return true
	})
}

// Resume returns the announcements and withdrawals that the cluster lacks, when a stream to a new
// replica begins. known is the replica's checksum of the node's names, or nil if it has sent none. If
// ok is false, the caller announces all names again, and then calls EndFullResend.
//
// Say that the node has announced a, b and c, and that only a is confirmed. The state may have {a}, {a,
// b} or {a, b, c}, since a confirmation can be lost. The checksum shows which, so only the rest is sent
// again. Any other checksum means that the cluster has forgotten something, as after a departure or a
// restore.
func (l *Ledger) Resume(known *slimcppb.KnownNames) (missed []Notice, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	j, from := &l.journal, -1
	if known != nil && l.ownNames != nil && j.confirmedNumber >= j.lastDroppedNumber {
		from = l.firstMissedNotice(known)
	}
	if l.resumedWithoutFullResend = from >= 0; !l.resumedWithoutFullResend {
		j.dropAll()
		j.lastDroppedNumber = math.MaxUint64
		return nil, false
	}
	return slices.Clone(j.notices[from:]), true
}

// firstMissedNotice returns the index in the journal from which to resend, or -1: the earliest index at
// which the node's names had the replica's checksum. Several indexes match if an announcement adds no
// new name. It must still be resent, since it may show that a second application serves the name.
func (l *Ledger) firstMissedNotice(known *slimcppb.KnownNames) int {
	sumOf := func(names ...string) (sum uint64) {
		for _, name := range names {
			sum += brief.HashName(known.GetSeed(), []byte(name))
		}
		return sum
	}
	var sum uint64
	for name := range l.ownNames.appCountByName {
		sum += sumOf(name)
	}
	first := -1
	if sum == known.GetSum() {
		first = len(l.journal.notices)
	}
	for at, notice := range slices.Backward(l.journal.notices) {
		if sum += sumOf(notice.removedNames...) - sumOf(notice.addedNames...); sum == known.GetSum() {
			first = at
		}
	}
	return first
}

// EndFullResend returns the sequence number for an empty announcement, which the caller sends after
// announcing all names again. When the replica confirms that number, the Raft log has all those names.
func (l *Ledger) EndFullResend() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.journal.lastNumber++
	l.journal.lastDroppedNumber = l.journal.lastNumber
	return l.journal.lastNumber
}
