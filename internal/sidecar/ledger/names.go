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
	// maxNameBytes bounds the node's own names. That is room for about 200,000.
	maxNameBytes = 16 << 20
	// maxNotices and maxNoticeBytes bound the unconfirmed notices. A replica would take more of them
	// at once for a burst, and have the node's list read anyway (protocol N8).
	maxNotices     = 64
	maxNoticeBytes = 256 << 10
	// A node that has sent more than maxNotices within burstTime may have dropped some.
	burstTime = 2 * time.Second
	// maxNoticedNames bounds the names that change while one list is under way.
	maxNoticedNames = 4096
)

// nameSet counts the applications that may serve each encoded name.
type nameSet struct {
	names map[string]int
	bytes int
}

func newNameSet() *nameSet { return &nameSet{names: map[string]int{}} }

// add is false beyond the bound.
func (s *nameSet) add(name string) bool {
	if s.names[name]++; s.names[name] == 1 {
		s.bytes += len(name)
	}
	return s.bytes <= maxNameBytes
}

// remove is false unless exactly one application has served the name. A node also withdraws a name
// that another of its applications still serves (protocol N7).
func (s *nameSet) remove(name string) bool {
	if s.names[name] != 1 {
		return false
	}
	delete(s.names, name)
	s.bytes -= len(name)
	return true
}

// change is an announcement or a withdrawal.
type change struct {
	name      string
	announced bool
}

// catchUp applies the changes that a list may or may not show. It is false if the outcome is unclear.
func (s *nameSet) catchUp(changes []change) bool {
	for _, c := range changes {
		if c.announced && !s.add(c.name) {
			return false
		}
		if !c.announced && s.names[c.name] > 0 && !s.remove(c.name) {
			return false
		}
	}
	return true
}

// Notice is a message of the node about its names.
type Notice struct {
	Number uint64
	// Announced and Withdrawn must not be changed.
	Announced, Withdrawn []*controllerpb.Route

	// added and removed are the names that it has changed in the ledger.
	added, removed []string
	bytes          int
}

// journal has the notices that no replica has confirmed.
type journal struct {
	notices []Notice
	bytes   int
	// last is the number of the newest notice, and confirmed that of the newest one in the cluster's log.
	last, confirmed uint64
	// gap is the number of the newest notice that cannot be sent again. Until that is confirmed, only a
	// repetition of all names makes up for it.
	gap uint64
	// times has when the last notices came, each at its number modulo the length.
	times [maxNotices]time.Time
}

// skip gives up all notices up to the newest.
func (j *journal) skip() { j.notices, j.bytes, j.gap = nil, 0, max(j.gap, j.last) }

// Noticed must see each notice of the node, whether or not a replica gets it. It returns its number.
func (l *Ledger) Noticed(command *controllerpb.ConfigurationCommand) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	j := &l.journal
	j.last++
	notice := Notice{Number: j.last, Announced: command.GetRoutesToSet(), Withdrawn: command.GetRoutesToDelete(), bytes: proto.Size(command)}
	if earlier := &j.times[j.last%maxNotices]; !earlier.IsZero() && time.Since(*earlier) < burstTime {
		l.doubtNames()
	}
	j.times[j.last%maxNotices] = time.Now()

	for _, route := range notice.Announced {
		if name, ok := encode(route.GetName()); ok && route.LinkId == nil && l.announce(name) {
			notice.added = append(notice.added, name)
		}
	}
	for _, route := range notice.Withdrawn {
		if name, ok := encode(route.GetName()); ok && l.withdraw(name) {
			notice.removed = append(notice.removed, name)
		}
	}
	j.notices = append(j.notices, notice)
	j.bytes += notice.bytes
	if l.names == nil || len(j.notices) > maxNotices || j.bytes > maxNoticeBytes {
		j.skip()
	}
	return notice.Number
}

// CountForeign counts the names that are not known to be the node's own. A node withdraws such names when it
// loses a link.
func (l *Ledger) CountForeign(routes []*controllerpb.Route) (count int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, route := range routes {
		if name, ok := encode(route.GetName()); ok && l.lastNames.names[name] == 0 {
			count++
		}
	}
	return count
}

// announce reports whether the name is new to the ledger.
func (l *Ledger) announce(name string) bool {
	l.tellLists(change{name, true})
	if l.lastNames.bytes > maxNameBytes || !l.lastNames.add(name) {
		l.names = nil
	}
	return l.names != nil && l.names.names[name] == 1
}

// Services returns the hashes of the node's own names. It may have some that have ended since the last list.
func (l *Ledger) Services() map[[3]uint64]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	services := map[[3]uint64]bool{}
	for encoded := range l.lastNames.names {
		var name dataplanepb.Name
		_ = proto.Unmarshal([]byte(encoded), &name) // The ledger has encoded it.
		hashes := name.GetName()
		services[[3]uint64{hashes.GetComponent_0(), hashes.GetComponent_1(), hashes.GetComponent_2()}] = true
	}
	return services
}

// withdraw reports whether the name has surely ended. A node also withdraws each name that it routed
// over a lost link, even its own (protocol N7). After such a withdrawal only a list can tell.
func (l *Ledger) withdraw(name string) bool {
	if l.names == nil || l.routes == nil || l.routes.routesName(name) || !l.names.remove(name) {
		l.doubtNames()
		l.doubtRoutes()
		return false
	}
	l.tellLists(change{name, false})
	return true
}

func (l *Ledger) tellLists(c change) {
	for list := range l.lists {
		if len(list.noticed) == maxNoticedNames {
			list.names = nil
		} else {
			list.noticed = append(list.noticed, c)
		}
	}
}

// doubtNames is for an event that the lists under way may have missed too.
func (l *Ledger) doubtNames() {
	l.names = nil
	for list := range l.lists {
		list.names = nil
	}
}

// Confirm forgets the notices up to a number, which a replica has found in the cluster's log.
func (l *Ledger) Confirm(number uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	j := &l.journal
	j.confirmed = max(j.confirmed, min(number, j.last))
	j.notices = slices.DeleteFunc(j.notices, func(notice Notice) bool {
		if notice.Number > j.confirmed {
			return false
		}
		j.bytes -= notice.bytes
		return true
	})
}

// Resume begins a stream to a replica, which knows some names of the node; nil: it has not said which.
// It returns the notices that the replica lacks. If it is false, the caller repeats all names, and then
// calls Repeated.
//
// Say that the node has announced a, b and c, and that only a is confirmed. The state may have {a}, {a, b} or
// {a, b, c}, since a confirmation can be lost. The sum tells which, so only the rest is sent again. Any other
// sum means that the cluster has forgotten something, as after a departure or a restore.
func (l *Ledger) Resume(known *slimcppb.KnownNames) (missed []Notice, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	j, from := &l.journal, -1
	if known != nil && l.names != nil && j.confirmed >= j.gap {
		from = l.firstMissed(known)
	}
	if l.resumed = from >= 0; !l.resumed {
		j.skip()
		j.gap = math.MaxUint64
		return nil, false
	}
	return slices.Clone(j.notices[from:]), true
}

// firstMissed returns the earliest place in the journal at which the names had a sum, or -1. A notice
// that changes no name may tell of a second application, so one that may be missed is sent again.
func (l *Ledger) firstMissed(known *slimcppb.KnownNames) int {
	sumOf := func(names ...string) (sum uint64) {
		for _, name := range names {
			sum += brief.HashName(known.GetSeed(), []byte(name))
		}
		return sum
	}
	var sum uint64
	for name := range l.names.names {
		sum += sumOf(name)
	}
	first := -1
	if sum == known.GetSum() {
		first = len(l.journal.notices)
	}
	for at, notice := range slices.Backward(l.journal.notices) {
		if sum += sumOf(notice.removed...) - sumOf(notice.added...); sum == known.GetSum() {
			first = at
		}
	}
	return first
}

// Repeated returns the number of an empty notice, which the caller sends behind the repetition of all
// names. Its confirmation shows that the log has those.
func (l *Ledger) Repeated() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.journal.last++
	l.journal.gap = l.journal.last
	return l.journal.last
}
