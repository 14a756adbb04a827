package echoes_test

import (
	"fmt"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/sidecar/links/echoes"
	"github.com/slim-cp/slim-cp/sidecar/links/messages"
	"github.com/slim-cp/slim-cp/test/rig/linkwire"
)

const (
	memory = 30 * time.Second
	lastID = math.MaxUint32 / 2
)

type message = linkwire.Message

func name(text string) *dataplanepb.Name { return fsm.Name{C0: "org", C1: "ns", C2: text}.Wire() }

func inChannel(kind uint64, from, to string, id, ttl uint64) message {
	return message{Kind: kind, From: name(from), To: name(to), Session: 1, ID: id, TTL: ttl, InChannel: true}
}

// said is data for the whole channel.
func said(from string, id, ttl uint64) message {
	return inChannel(linkwire.Data, from, "room", id, ttl)
}

func retry(from, to string, id, ttl uint64) message {
	return inChannel(linkwire.Data, from, to, id, ttl)
}

func ack(from, to string) message { return inChannel(linkwire.DataAck, from, to, 1, 6) }

func heartbeat(from string, ttl uint64) message {
	return inChannel(linkwire.Heartbeat, from, "control", 12345, ttl)
}

func direct(m message) message { m.InChannel = false; return m }

func elsewhere(m message) message { m.Session++; return m }

// read parses a message. For one that is no publication it returns one of no channel.
func read(start []byte) *messages.Publication {
	p, ok := messages.ReadPublication(start)
	p.InChannel = p.InChannel && ok
	return &p
}

// step is something that happens on the link with Paris.
type step func(*testing.T, *echoes.Filter)

func comes(m message) step {
	return func(_ *testing.T, f *echoes.Filter) { f.ObserveIncoming(read(m.Encode())) }
}

func passes(m message) step { return goes(m, false) }

func isDropped(m message) step { return goes(m, true) }

// goes asks twice, as package routewait may.
func goes(m message, wantEcho bool) step {
	return func(t *testing.T, f *echoes.Filter) {
		for range 2 {
			if got := f.IsEcho(read(m.Encode())); got != wantEcho {
				t.Errorf("message %d of type %d with the TTL %d is an echo: %t, want %t", m.ID, m.Kind, m.TTL, got, wantEcho)
			}
		}
	}
}

func wait(d time.Duration) step { return func(*testing.T, *echoes.Filter) { <-time.After(d) } }

func crowd(count int) step {
	return func(_ *testing.T, f *echoes.Filter) {
		for i := range count {
			f.ObserveIncoming(read(heartbeat(fmt.Sprint("guest-", i), 7).Encode()))
		}
	}
}

func play(t *testing.T, stories map[string][]step) {
	t.Helper()
	for label, steps := range stories {
		t.Run(label, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := echoes.NewFilter()
				for _, step := range steps {
					step(t, f)
				}
			})
		})
	}
}

var (
	sent, echo = comes(said("paris", 70, 7)), said("paris", 70, 4)
	admission  = inChannel(linkwire.GroupUpdate, "host", "control", 1, 6)
)

func TestAMessageDoesNotReturnToItsSender(t *testing.T) {
	play(t, map[string][]step{
		"the same message":           {sent, isDropped(echo)},
		"earlier ones":               {sent, isDropped(said("paris", 68, 4)), isDropped(said("paris", 69, 4))},
		"after only a retry":         {comes(retry("paris", "rome", 70, 7)), isDropped(echo)},
		"after an older retry":       {sent, comes(retry("paris", "rome", 60, 7)), isDropped(echo)},
		"from hub to hub":            {sent, isDropped(said("paris", 70, 5))},
		"in the node's process":      {comes(said("paris", 70, 8)), isDropped(said("paris", 70, 6))},
		"at a peer, with retries":    {comes(said("paris", 70, 6)), passes(ack("rome", "paris")), isDropped(echo)},
		"behind a late heartbeat":    {sent, passes(heartbeat("paris", 4)), isDropped(echo)},
		"behind a late command":      {sent, passes(inChannel(linkwire.MemberState, "paris", "control", 1, 4)), isDropped(echo)},
		"before the ids wrapped":     {comes(said("paris", lastID, 7)), comes(said("paris", 1, 7)), isDropped(said("paris", lastID, 4))},
		"after the ids wrapped":      {comes(said("paris", lastID, 7)), comes(said("paris", 0, 7)), isDropped(said("paris", 0, 4))},
		"after joining again":        {sent, passes(admission), comes(said("paris", 1, 7)), isDropped(said("paris", 1, 4))},
		"another channel has grown":  {sent, passes(elsewhere(admission)), isDropped(echo)},
		"almost forgotten":           {wait(memory / 2), sent, wait(memory - time.Second), isDropped(echo)},
		"long after an earlier echo": {passes(said("paris", 9, 4)), wait(memory), sent, isDropped(echo)},
		"with as many as fit":        {crowd(4095), sent, isDropped(echo)},
		"after a crowd has left":     {crowd(5000), wait(memory), sent, isDropped(echo)},
	})
}

func TestAMessageThatTheNeighbourMayLackPasses(t *testing.T) {
	viaPeerOrTransit, hasRetries := comes(said("paris", 70, 6)), passes(ack("rome", "paris"))
	play(t, map[string][]step{
		"an unknown sender":          {passes(echo)},
		"another member":             {sent, passes(said("rome", 70, 4))},
		"another channel":            {sent, passes(elsewhere(echo))},
		"a newer one over a detour":  {sent, passes(said("paris", 71, 3))},
		"a newer one that wraps":     {comes(said("paris", lastID, 7)), passes(said("paris", 0, 4))},
		"a path that is no longer":   {sent, passes(said("paris", 70, 6))},
		"no TTL":                     {comes(said("paris", 70, 0)), passes(said("paris", 70, 0))},
		"a site that passed one on":  {comes(said("paris", 71, 5)), hasRetries, passes(said("paris", 70, 2))},
		"a transit, without retries": {viaPeerOrTransit, passes(echo)},
		"a ring that has turned":     {passes(said("paris", 69, 4)), comes(said("paris", 71, 6)), hasRetries, passes(echo)},
		"the same when it was quiet": {passes(heartbeat("paris", 4)), comes(said("paris", 71, 7)), passes(echo)},
		"a retry for a listener":     {sent, comes(heartbeat("lyon", 6)), passes(retry("paris", "lyon", 70, 3))},
		"one who has acknowledged":   {sent, comes(ack("lyon", "rome")), passes(retry("paris", "lyon", 70, 3))},
		"a point-to-point message":   {sent, comes(direct(said("paris", 70, 7))), passes(direct(echo))},
		"after a point-to-point one": {comes(direct(said("paris", 70, 7))), passes(echo)},
		"publish_to":                 {sent, passes(retry("paris", "lyon", lastID+70, 4))},
		"after publish_to":           {comes(retry("paris", "rome", lastID+100, 7)), passes(echo)},
		"an acknowledgement":         {sent, passes(inChannel(linkwire.DataAck, "paris", "lyon", 70, 4))},
		"a member that joins again":  {sent, passes(admission), passes(said("paris", 1, 4))},
		"invited from that side":     {sent, comes(admission), passes(said("paris", 1, 4))},
		"it answers from this side":  {sent, passes(ack("paris", "lyon")), passes(said("paris", 1, 4))},
		"a member that is forgotten": {sent, wait(memory), passes(echo)},
		"the id of an ended channel": {hasRetries, wait(memory), viaPeerOrTransit, passes(echo)},
		"too many members":           {sent, crowd(4096), passes(echo)},
	})
}

func TestKnownMembersCostNoAllocation(t *testing.T) {
	f := echoes.NewFilter()
	in, out, other := said("paris", 70, 7).Encode(), said("rome", 70, 6).Encode(), direct(echo).Encode()
	allocations := testing.AllocsPerRun(100, func() {
		f.ObserveIncoming(read(in))
		f.IsEcho(read(out))
		f.IsEcho(read(other))
	})
	if allocations > 0 {
		t.Errorf("three messages cost %v allocations", allocations)
	}
}

// No bytes make the filter panic, or take a message for an echo of itself.
func FuzzFilter(f *testing.F) {
	whole := echo.Encode()[5:]
	for end := range len(whole) + 1 {
		f.Add(whole[:end])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		filter, start := echoes.NewFilter(), linkwire.Prefixed(body)
		if filter.ObserveIncoming(read(start)); filter.IsEcho(read(start)) {
			t.Error("a message is an echo of itself, although it has passed no further node")
		}
	})
}

func BenchmarkFilter(b *testing.B) {
	for label, m := range map[string]message{"point-to-point": direct(echo), "channel": echo} {
		b.Run(label, func(b *testing.B) {
			f, encoded := echoes.NewFilter(), m.Encode()
			b.ReportAllocs()
			for b.Loop() {
				f.IsEcho(read(encoded))
			}
		})
	}
}
