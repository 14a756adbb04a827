package echoes_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/sidecar/links/echoes"
	"github.com/slim-cp/slim-cp/test/rig/linkwire"
)

// fleet models one channel on some sites, and knows which site has had which message. Each end of each
// link has a filter. Messages wait on the links for any time, while the channel's tree changes.
type fleet struct {
	t          *testing.T
	random     *rand.Rand
	hasRetries bool
	sites      int
	lines      []*line
	members    []*participant
	posts      []*post
	dropped    int
}

// line is one direction of a link.
type line struct {
	from, to int
	reverse  *line
	filter   *echoes.Filter // at the end from
	isInTree bool
	queue    []packet
}

type participant struct {
	name string
	site int
	// ttl is that of its messages when they leave its site: 7, or 6 if they pass a peer.
	ttl, latestID uint64
}

// post is a numbered message.
type post struct {
	sender *participant
	id     uint64
	hadAt  map[int]bool
}

// packet is a copy of a message. to is nil if it is for the whole channel, and post unless it is numbered.
type packet struct {
	message
	to   *participant
	post *post
}

// newFleet returns a ring with some chords, or sites that are all linked with two hubs.
func newFleet(t *testing.T, seed uint64) *fleet {
	random := rand.New(rand.NewPCG(seed, 0))
	f := &fleet{t: t, random: random, hasRetries: seed%2 == 0, sites: 4 + random.IntN(3)}
	for a := range f.sites {
		for b := range a {
			isOfRing := a-b == 1 || a-b == f.sites-1 || random.IntN(8) == 0
			if hasHubs := seed%4 < 2; hasHubs && b < 2 || !hasHubs && isOfRing {
				there, back := &line{from: a, to: b, filter: echoes.NewFilter()}, &line{from: b, to: a, filter: echoes.NewFilter()}
				there.reverse, back.reverse = back, there
				f.lines = append(f.lines, there, back)
			}
		}
	}
	for i := range 4 {
		m := &participant{name: fmt.Sprint("member-", i), latestID: uint64(i%2) * (lastID - 5)}
		f.place(m)
		f.members = append(f.members, m)
	}
	f.moveRoutes()
	return f
}

func (f *fleet) place(m *participant) { m.site, m.ttl = f.random.IntN(f.sites), 6+f.random.Uint64N(2) }

// moveRoutes draws another spanning tree.
func (f *fleet) moveRoutes() {
	for _, l := range f.lines {
		l.isInTree = false
	}
	for _, i := range f.random.Perm(len(f.lines)) {
		if l := f.lines[i]; !f.leadsTo(l, l.from) {
			l.isInTree, l.reverse.isInTree = true, true
		}
	}
}

// leadsTo reports whether a site is at the end of a line, or in the part of the tree beyond it.
func (f *fleet) leadsTo(l *line, site int) bool {
	return l.to == site || slices.ContainsFunc(f.lines, func(next *line) bool {
		return next.isInTree && next.from == l.to && next != l.reverse && f.leadsTo(next, site)
	})
}

func (f *fleet) send(kind uint64, from, to *participant, id uint64, of *post) {
	destination := "room"
	if to != nil {
		destination = to.name
	}
	f.forward(packet{inChannel(kind, from.name, destination, id, from.ttl), to, of}, from.site, nil)
}

// forward passes a packet on as a site's node does: over each of its routes but the link that brought it.
func (f *fleet) forward(p packet, site int, back *line) {
	for _, l := range f.lines {
		isRoute := l.isInTree && l.from == site && (p.to == nil || f.leadsTo(l, p.to.site))
		switch {
		case !isRoute || l == back:
		case l.filter.IsEcho(read(p.Encode())):
			f.judgeDrop(p, l)
		default:
			l.queue = append(l.queue, p)
		}
	}
}

// judgeDrop fails unless the neighbour has had the message. The sender's own neighbours look like sites
// of pods, and may lose a late copy if a retry makes up for it, which finish checks.
func (f *fleet) judgeDrop(p packet, l *line) {
	f.dropped++
	if p.post == nil {
		f.t.Fatalf("a message without a number was dropped: %+v", p.message)
	}
	isNextToSender := slices.ContainsFunc(f.lines, func(first *line) bool { return first.from == p.post.sender.site && first.to == l.to })
	willBeRepeated := f.hasRetries && isNextToSender
	if !p.post.hadAt[l.to] && !willBeRepeated {
		f.t.Fatalf("site %d has dropped message %d of %s, which site %d lacks", l.from, p.ID, p.post.sender.name, l.to)
	}
}

func (f *fleet) deliver(l *line) {
	if len(l.queue) == 0 {
		return
	}
	p := l.queue[0]
	l.queue = l.queue[1:]
	l.reverse.filter.ObserveIncoming(read(p.Encode()))
	if p.TTL--; p.TTL == 0 {
		return
	}
	f.forward(p, l.to, l.reverse)
	if p.post == nil {
		return
	}
	for _, m := range f.members {
		if m.site == l.to && (p.to == nil || p.to == m) && f.hasRetries {
			f.send(linkwire.DataAck, m, p.post.sender, p.ID, nil)
		}
	}
	if p.to == nil || p.to.site == l.to {
		p.post.hadAt[l.to] = true
	}
}

func (f *fleet) deliverAll() {
	for slices.ContainsFunc(f.lines, func(l *line) bool { return len(l.queue) > 0 }) {
		for _, l := range f.lines {
			f.deliver(l)
		}
	}
}

func (f *fleet) publish(m *participant) *post {
	m.latestID = (m.latestID + 1) % (lastID + 1)
	p := &post{sender: m, id: m.latestID, hadAt: map[int]bool{m.site: true}}
	f.posts = append(f.posts, p)
	f.send(linkwire.Data, m, nil, p.id, p)
	return p
}

func (f *fleet) repeat(p *post) {
	for _, m := range f.members {
		if f.hasRetries && !p.hadAt[m.site] {
			f.send(linkwire.Data, p.sender, m, p.id, p)
		}
	}
}

// rejoin brings a member back at any site, where it counts from 1. The routes have not moved lately, so
// each filter that knows the member also sees its admission.
func (f *fleet) rejoin(m *participant) {
	f.finish()
	<-time.After(memory)
	f.publish(m)
	f.finish()
	f.place(m)
	m.latestID = 0
	f.send(linkwire.GroupUpdate, &participant{name: "host", site: m.site, ttl: 8}, nil, 1, nil)
	f.deliverAll()
}

// finish leaves the routes alone for a heartbeat and one retry, after which a channel with retries must be complete.
func (f *fleet) finish() {
	f.deliverAll()
	for _, m := range f.members {
		f.send(linkwire.Heartbeat, m, nil, 1, nil)
	}
	f.deliverAll()
	for _, p := range f.posts {
		f.repeat(p)
		f.deliverAll()
		for _, m := range f.members {
			if f.hasRetries && !p.hadAt[m.site] {
				f.t.Fatalf("%s lacks message %d of %s in spite of a retry", m.name, p.id, p.sender.name)
			}
		}
	}
	f.posts = nil
}

func (f *fleet) step() {
	m, other := f.members[f.random.IntN(len(f.members))], f.members[f.random.IntN(len(f.members))]
	switch draw := f.random.IntN(400); {
	case draw < 1:
		f.rejoin(m)
	case draw < 5:
		<-time.After(time.Duration(f.random.Int64N(int64(memory))))
	case draw < 15:
		f.moveRoutes()
	case draw < 20:
		f.send(linkwire.Heartbeat, m, nil, f.random.Uint64N(lastID), nil)
	case draw < 25:
		f.send(linkwire.Data, m, other, lastID+1+f.random.Uint64N(lastID), nil) // publish_to
	case draw < 30:
		f.forward(packet{message: direct(retry(m.name, other.name, m.latestID, m.ttl)), to: other}, m.site, nil)
	case draw < 35 && len(f.posts) > 0:
		f.repeat(f.posts[f.random.IntN(len(f.posts))])
	case draw < 60:
		f.publish(m)
	default:
		f.deliver(f.lines[f.random.IntN(len(f.lines))])
	}
}

func TestNoMemberLosesAMessageToTheFilter(t *testing.T) {
	dropped := 0
	for seed := range uint64(200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(t, seed)
				for range 1000 {
					f.step()
				}
				f.finish()
				dropped += f.dropped
			})
		})
	}
	if t.Logf("%d messages were dropped", dropped); dropped < 200 {
		t.Error("the model has too few echoes to show anything")
	}
}
