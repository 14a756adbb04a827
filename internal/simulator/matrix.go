package simulator

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// Matrix records, for every group that has a running node and every name that an application subscribes
// to, where a message from that group arrives.
type Matrix struct {
	Groups []string // the sending groups, sorted
	Cells  []Cell   // sorted by name, then by sending group
	// Announced is the number of announced names, and Checked the number of those that have cells.
	Announced, Checked int
	// Services has the defects of messages that are sent to a service, without an instance id. Every
	// session of two applications begins with such a message.
	Services []Defect
}

// Cell records where the messages from one group to one name arrive.
type Cell struct {
	From       string // sending group
	Name       string // a/b/c/UUID
	Announcers []Arrivals
	Looped     []string // senders whose message looped
}

// Arrivals records how often a message arrived at one node that announces the name: the lowest and the
// highest count among the group's senders, which each send one message.
type Arrivals struct {
	Group, Node string // of the announcer; Node is the full id
	Fewest      int
	FewestFrom  string // a sender whose message arrived only Fewest times
	Most        int
	MostFrom    string
	// TooFarFrom is a sender whose messages would have to pass more than six nodes. LossyFrom is a
	// sender that loses some messages, because a node alternates between a good route and a bad one.
	TooFarFrom, LossyFrom string
}

// Senders selects which nodes of a group send in a Matrix.
type Senders int

// Either every node of a group sends, or only one.
const (
	EveryNode Senders = iota
	OneNode           // the group's running node with the lowest id
)

// Matrix sends a message from every node to every announced name.
func (w *Network) Matrix() Matrix {
	return w.MatrixFrom(EveryNode)
}

// MatrixFrom sends a message to every announced name from the nodes that senders selects. Messages to
// one name see the tables as they are at one moment; those to different names may not.
func (w *Network) MatrixFrom(senders Senders) Matrix {
	return w.MatrixTo(senders, func(string) bool { return true })
}

// MatrixTo is like MatrixFrom, but sends only to the names for which wanted returns true. Names have
// the form a/b/c/UUID.
func (w *Network) MatrixTo(senders Senders, wanted func(name string) bool) Matrix {
	return w.buildMatrix(senders, func(all []*announcedName) []*announcedName {
		return slices.DeleteFunc(all, func(a *announcedName) bool { return !wanted(a.text) })
	})
}

// Sample is like MatrixFrom, but sends only to a random sample of at most the given number of names.
func (w *Network) Sample(senders Senders, names int) Matrix {
	return w.buildMatrix(senders, func(all []*announcedName) []*announcedName {
		var drawn []*announcedName
		for i, a := range all {
			if rand.N(len(all)-i) < names-len(drawn) {
				drawn = append(drawn, a)
			}
		}
		return drawn
	})
}

func (w *Network) buildMatrix(senders Senders, choose func([]*announcedName) []*announcedName) Matrix {
	w.mu.RLock()
	groups := w.sendersByGroup(senders)
	announcements := w.announcements()
	w.mu.RUnlock()
	matrix := Matrix{Groups: slices.Sorted(maps.Keys(groups)), Announced: len(announcements)}
	all := slices.Clone(announcements)
	announcements = choose(announcements)
	matrix.Services = w.serviceDefects(announcements, all, matrix.Groups, groups)
	matrix.Checked = len(announcements)
	cells := make([][]Cell, len(announcements)) // each element is written by one worker
	var next atomic.Int64
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			var c messageTracer
			for at := next.Add(1) - 1; at < int64(len(cells)); at = next.Add(1) - 1 {
				cells[at] = w.measureFromGroups(&c, announcements[at], matrix.Groups, groups)
			}
		})
	}
	workers.Wait()
	matrix.Cells = slices.Concat(cells...)
	return matrix
}

// measureFromGroups sends messages to one name from all groups.
func (w *Network) measureFromGroups(c *messageTracer, to *announcedName, groups []string, senders map[string][]*memoryDatapath) []Cell {
	w.mu.RLock()
	defer w.mu.RUnlock()
	announcers := to.liveAnnouncers()
	if len(announcers) == 0 {
		return nil
	}
	cells := make([]Cell, 0, len(groups))
	for _, group := range groups {
		cells = append(cells, c.measureFromGroup(group, senders[group], to, announcers))
	}
	return cells
}

// runningDatapaths returns the datapaths that run, in the order of their ids. mu is held.
func (w *Network) runningDatapaths() []*memoryDatapath {
	all := slices.SortedFunc(maps.Values(w.datapaths), func(a, b *memoryDatapath) int { return cmp.Compare(a.fullID, b.fullID) })
	return slices.DeleteFunc(all, func(d *memoryDatapath) bool { return !d.running })
}

// sendersByGroup returns the running nodes that send, by group and sorted by id. mu is held.
func (w *Network) sendersByGroup(choice Senders) map[string][]*memoryDatapath {
	groups := make(map[string][]*memoryDatapath)
	for _, d := range w.runningDatapaths() {
		if choice == OneNode && len(groups[d.group]) > 0 {
			continue
		}
		groups[d.group] = append(groups[d.group], d)
	}
	return groups
}

// announcedName is a name and the nodes with an application of that name.
type announcedName struct {
	name       *dataplanepb.Name
	text       string
	announcers []*memoryDatapath // sorted by full id
}

// announcements returns all names that applications subscribe to, in the order of
// their text. mu is held.
func (w *Network) announcements() []*announcedName {
	names := make(map[nameKey]*announcedName)
	for _, d := range w.runningDatapaths() {
		for _, instances := range d.table {
			for _, e := range instances {
				if e.appCount() == 0 {
					continue
				}
				key := keyOf(e.name)
				if names[key] == nil {
					names[key] = &announcedName{name: e.appName, text: FormatName(e.appName)}
				}
				names[key].announcers = append(names[key].announcers, d)
			}
		}
	}
	return slices.SortedFunc(maps.Values(names), func(a, b *announcedName) int {
		return cmp.Or(cmp.Compare(a.text, b.text), compareKeys(keyOf(a.name), keyOf(b.name)))
	})
}

// liveAnnouncers returns the announcers that are still running and still have the application. mu is held.
func (a *announcedName) liveAnnouncers() []*memoryDatapath {
	var present []*memoryDatapath
	for _, d := range a.announcers {
		if e := d.table.find(keyOf(a.name)); d.running && e != nil && e.appCount() > 0 {
			present = append(present, d)
		}
	}
	return present
}

// measureFromGroup sends one message to a name from each of a group's senders that still runs, and
// records where the messages arrive.
func (c *messageTracer) measureFromGroup(group string, senders []*memoryDatapath, to *announcedName, announcers []*memoryDatapath) Cell {
	cell := Cell{From: group, Name: to.text}
	key := keyOf(to.name)
	for _, d := range announcers {
		cell.Announcers = append(cell.Announcers, Arrivals{Group: d.group, Node: d.fullID})
	}
	first := true
	for _, sender := range senders {
		if !sender.running {
			continue
		}
		delivery := c.deliver(sender, key)
		if delivery.Looped {
			cell.Looped = append(cell.Looped, sender.fullID)
		}
		for i := range cell.Announcers {
			arrivals := &cell.Announcers[i]
			count := delivery.Arrived[arrivals.Node]
			if slices.Contains(c.tooFarNodes, arrivals.Node) {
				arrivals.TooFarFrom = sender.fullID
			} else if len(announcers) == 1 && count > 0 && c.forked && sender.deliveredShare(key, nil, hopLimit/4, new([]string)) < 1 {
				arrivals.LossyFrom = sender.fullID
			}
			if first || count < arrivals.Fewest {
				arrivals.Fewest, arrivals.FewestFrom = count, sender.fullID
			}
			if first || count > arrivals.Most {
				arrivals.Most, arrivals.MostFrom = count, sender.fullID
			}
		}
		first = false
	}
	return cell
}

// DefectKind classifies what is wrong with a delivery.
type DefectKind string

// The kinds of defects.
const (
	Missing   DefectKind = "missing"
	Duplicate DefectKind = "duplicate"
	Leak      DefectKind = "leak"
	Loop      DefectKind = "loop"
	Lossy     DefectKind = "lossy"
	TooFar    DefectKind = "too far"
)

// Defect is a wrong delivery of one message.
type Defect struct {
	Kind   DefectKind
	Sender string // full node id
	Name   string
	Node   string // where the message must, or must not, arrive; empty for a loop
	Count  int    // number of arrivals at Node
}

// String describes the defect in a sentence.
func (d Defect) String() string {
	switch d.Kind {
	case Missing:
		return fmt.Sprintf("missing: a message from %s to %s does not arrive at %s", d.Sender, d.Name, d.Node)
	case Duplicate:
		return fmt.Sprintf("duplicate: a message from %s to %s arrives %d times at %s", d.Sender, d.Name, d.Count, d.Node)
	case Leak:
		return fmt.Sprintf("leak: a message from %s to %s arrives at %s, which must not get it", d.Sender, d.Name, d.Node)
	case Lossy:
		return fmt.Sprintf("lossy: only some messages from %s to %s arrive at %s", d.Sender, d.Name, d.Node)
	case TooFar:
		return fmt.Sprintf("too far: a message from %s to %s would pass more than %d nodes on its way to %s", d.Sender, d.Name, pathLimit, d.Node)
	default:
		return fmt.Sprintf("loop: a message from %s to %s is still under way after %d hops or %d copies", d.Sender, d.Name, hopLimit, copyLimit)
	}
}

// Complete returns the defects of the matrix. Every name must be reached exactly once from each group
// that is allowed to reach the announcer's group, and never from any other group. A group always
// reaches itself.
func (m Matrix) Complete(allowed func(fromGroup, toGroup string) bool) []Defect {
	defects := slices.Clone(m.Services)
	for _, cell := range m.Cells {
		for _, sender := range cell.Looped {
			defects = append(defects, Defect{Kind: Loop, Sender: sender, Name: cell.Name})
		}
		for _, a := range cell.Announcers {
			reachable := cell.From == a.Group || allowed(cell.From, a.Group)
			switch {
			case a.FewestFrom == "":
				continue // no sender of the group was still running
			case reachable && a.Fewest == 0:
				defects = append(defects, Defect{Missing, a.FewestFrom, cell.Name, a.Node, 0})
			case reachable && a.Most > 1:
				defects = append(defects, Defect{Duplicate, a.MostFrom, cell.Name, a.Node, a.Most})
			case !reachable && a.Most > 0:
				defects = append(defects, Defect{Leak, a.MostFrom, cell.Name, a.Node, a.Most})
			case a.LossyFrom != "":
				defects = append(defects, Defect{Lossy, a.LossyFrom, cell.Name, a.Node, 0})
			case a.TooFarFrom != "":
				defects = append(defects, Defect{TooFar, a.TooFarFrom, cell.Name, a.Node, 0})
			}
		}
	}
	return defects
}

// Everything allows every group to reach every other one. It is an argument for Matrix.Complete.
func Everything(string, string) bool { return true }

// Leftover is a route over a link for a name that no application has any more.
type Leftover struct {
	Node string // full id
	Name string
}

// Leftovers lists the routes over links for names that no running node announces.
func (w *Network) Leftovers() []Leftover {
	w.mu.RLock()
	defer w.mu.RUnlock()
	alive := make(map[nameKey]bool)
	for _, announcement := range w.announcements() {
		alive[keyOf(announcement.name)] = true
	}
	var left []Leftover
	for _, d := range w.runningDatapaths() {
		for _, e := range d.table.sorted() {
			if !alive[keyOf(e.name)] && slices.ContainsFunc(e.subscriptions, func(r connSubscription) bool { return r.conn.info.Type == remote }) {
				left = append(left, Leftover{Node: d.fullID, Name: FormatName(e.name)})
			}
		}
	}
	return left
}
