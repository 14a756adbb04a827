package guard

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/net/http2"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// verdicts are for messages of acme behind its negotiation.
var verdicts = map[string]struct {
	message []byte
	want    reason
}{
	"a call of the platform":             {publication(own, chat), allowed},
	"a reply to a client at a hub":       {publication(own, "hub-b/jobs/client"), allowed},
	"a hub's message in its own channel": {publication("hub-a/jobs/client", "acme/rooms/sales"), allowed},
	"a long token":                       {publication(own, chat, field(3, make([]byte, 40<<10))), allowed},
	"metadata and future fields": {slices.Concat(
		field(3, between(own, chat, number(13, 1)), content, []byte("\x4d1234\x4912345678")), field(4), number(7, 1)), allowed},
	"a subscription to its own name": {subscription("acme/rooms/sales"), allowed},
	"a withdrawal by hashes alone":   {field(2, between(own+" as ", own+" as ")), allowed},
	"an acknowledgement":             {field(6, number(1, 7), number(2, 1)), allowed},
	"an empty acknowledgement":       {field(6), allowed},

	"another tenant":                {publication(own, theirs), outsideSegments},
	"a name of nobody":              {publication(own, "x/y/z"), outsideSegments},
	"an internal service":           {publication(own, db), notExported},
	"the source of another tenant":  {publication(theirs, chat), foreignSource},
	"a subscription to the service": {subscription(chat), foreignName},
	"a withdrawal of the service":   {field(2, between(own, chat)), foreignName},
	"recv_from":                     {subscription(own, number(7, 0)), steering},
	"forward_to":                    {publication(own, own, number(8, 3)), steering},
	"a false source":                {publication(own+" as "+theirs, chat), falseName},
	"a false last part":             {subscription(own + " as acme/app/other"), falseName},
	"a false withdrawal":            {field(2, between(own, own+" as "+chat)), falseName},
	"a subscription without text":   {subscription(own + " as "), falseName},

	"a second header":        {field(3, between(own, chat), content, between(own, db)), unreadable},
	"a second body":          {slices.Concat(publication(own, chat), subscription(chat)), unreadable},
	"a body behind an ack":   {slices.Concat(field(6), publication(own, db)), unreadable},
	"an ack behind a body":   {slices.Concat(publication(own, chat), field(6)), unreadable},
	"a second destination":   {publication(own, chat, field(2, encodeName(db))), unreadable},
	"a second hash":          {field(3, field(1, field(1, encodeName(own)), field(2, field(1, number(1, 1), number(1, 2))))), unreadable},
	"a name without hashes":  {field(3, field(1, field(1, encodeName(own)), field(2))), unreadable},
	"no destination":         {field(3, field(1, field(1, encodeName(own)))), unreadable},
	"a wrong wire type":      {publication(own, chat, field(8)), unreadable},
	"a late header":          {field(3, content, between(own, db)), unreadable},
	"metadata first":         {slices.Concat(field(4, between(own, chat))), unreadable},
	"a long tag":             {append([]byte{0x9a, 0}, publication(own, db)[1:]...), unreadable},
	"a long tag of a header": {field(3, []byte{0x8a, 0}, between(own, db)[1:]), unreadable},
	"a field beyond a body":  {slices.Concat(field(3, between(own, chat), []byte{0x1a, 2}), field(4)), unreadable},
	"half a key":             {append(publication(own, chat), 0x22), unreadable},
	"an endless key":         {append(publication(own, chat), bytes.Repeat([]byte{0xff}, 30)...), unreadable},
	"a huge header":          {publication(own, chat, field(3, make([]byte, maxHeaderBytes))), unreadable},
	"a second negotiation":   {negotiation("of-globex"), unreadable},
	"an empty body":          {field(3), unreadable},
	"no type":                {nil, unreadable},
}

func TestEnforcedVerdictsHoweverTheBytesAreCut(t *testing.T) {
	for label, c := range verdicts {
		t.Run(label, func(t *testing.T) {
			for _, cut := range []int{1, 7, 1 << 16} {
				next := publication(own, chat)
				v := newVisit(platform("enforce"), "acme", cut).open(negotiation("unknown")).send(c.message, next)
				v.wantShown(t, c.want, true)
				got := v.arrived().messages[1:]
				switch {
				case c.want == unreadable:
					if v.err == nil || len(got) > 0 {
						t.Errorf("cut %d: the error is %v, and %d messages have arrived", cut, v.err, len(got))
					}
				case v.err != nil || len(got) != 2 || !bytes.Equal(got[1], next) || len(got[0]) != len(c.message):
					t.Errorf("cut %d: the error is %v, and %d messages have arrived", cut, v.err, len(got))
				case c.want == allowed && !bytes.Equal(got[0], c.message), c.want != allowed && !isBlank(got[0]):
					t.Errorf("cut %d: the node has got %x", cut, got[0])
				}
			}
		})
	}
}

func TestOnlyEnforceChangesAByte(t *testing.T) {
	for label, c := range verdicts {
		t.Run(label, func(t *testing.T) {
			for v, want := range map[*visit]reason{
				newVisit(platform("report"), "acme", 7):   c.want,
				newVisit(nil, "acme", 7):                  allowed,
				newVisit(platform("enforce"), "hub-b", 7): allowed,
			} {
				v.open(negotiation("of-acme"), c.message, publication(own, chat)).wantShown(t, want, false)
				if v.err != nil || !bytes.Equal(v.node.got, v.sent) {
					t.Errorf("the node has got other bytes; the error is %v", v.err)
				}
			}
		})
	}
}

// lasting is what only the end of its connection undoes.
var lasting = map[string]struct {
	play func(*visit)
	want reason
}{
	"an application":      {func(v *visit) { v.open(negotiation("x", number(5, 2))) }, noLink},
	"a peer":              {func(v *visit) { v.open(negotiation("x", number(5, 1))) }, noLink},
	"a foreign id":        {func(v *visit) { v.open(negotiation("of-globex")) }, foreignLink},
	"a long id of a node": {func(v *visit) { v.open(negotiation("x", field(6, make([]byte, 4<<10)))) }, tooLarge},
	"no negotiation":      {func(v *visit) { v.open(publication(own, chat)) }, unreadable},
	"HTTP/1":              {func(v *visit) { fmt.Fprint(v, "GET / HTTP/1.1\r\n") }, unreadable},
	"compression":         {func(v *visit) { _ = v.open().WriteData(1, false, append([]byte{1}, prefixed(negotiation("x"))[1:]...)) }, unreadable},
	"padding":             {func(v *visit) { _ = v.open().WriteDataPadded(1, false, prefixed(negotiation("x")), []byte{0}) }, unreadable},
	"a second stream": {func(v *visit) {
		_ = v.open().WriteHeaders(http2.HeadersFrameParam{StreamID: 3, BlockFragment: []byte{0x83}, EndHeaders: true})
	}, unreadable},
	"data of another stream": {func(v *visit) { _ = v.open().WriteData(3, false, prefixed(negotiation("x"))) }, unreadable},
}

func TestOnlyALinkIsAdmitted(t *testing.T) {
	for label, c := range lasting {
		t.Run(label, func(t *testing.T) {
			v := newVisit(platform("enforce"), "acme", 7)
			if c.play(v); v.err == nil || len(v.arrived().messages) > 0 {
				t.Errorf("the error is %v, and the node has got %x", v.err, v.arrived().messages)
			}
			v.wantShown(t, c.want, true)
		})
	}
}

func TestNewRulesEndAConnectionThatHasWhatTheyForbid(t *testing.T) {
	check := func(t *testing.T, play func(*visit), want reason) {
		t.Helper()
		v := newVisit(nil, "acme", 1<<16)
		play(v)
		if v.SetTerms(platform("report")); v.node.closed || v.err != nil {
			t.Fatal("the connection has ended under report")
		}
		v.wantShown(t, want, false)
		v.SetTerms(platform("enforce"))
		v.wantShown(t, want, true)
		if ends := want != allowed; v.node.closed != ends || v.line.closed != ends || (v.send(field(6)).err != nil) != ends {
			t.Errorf("closed: %t and %t; the next write returns %v", v.node.closed, v.line.closed, v.err)
		}
	}
	for label, c := range lasting {
		t.Run(label, func(t *testing.T) { check(t, c.play, c.want) })
	}
	for want, messages := range map[reason][][]byte{
		allowed:     {subscription(own), publication(theirs, db), field(2, between(own, chat))},
		foreignName: {subscription(own), subscription(chat)},
		falseName:   {subscription(own), subscription(own + " as " + chat)},
	} {
		t.Run(want.String(), func(t *testing.T) {
			check(t, func(v *visit) { v.open(negotiation("of-acme")).send(messages...) }, want)
		})
	}
}

func TestShrunkRightsEndOnlyTheConnectionThatUsedThem(t *testing.T) {
	shared := platform("enforce", &slimcppb.NameRule{Match: "hub/rooms/*"})
	user, other := linked(shared).send(subscription("hub/rooms/all")), linked(shared).send(subscription(chat))
	user.SetTerms(platform("enforce"))
	other.SetTerms(platform("enforce"))
	if !user.node.closed || other.node.closed {
		t.Errorf("closed: %t for the subscriber, %t for one who was refused", user.node.closed, other.node.closed)
	}
}

func TestAnAllowedMessageVouchesOnlyForItsLikeUnderTheSameRules(t *testing.T) {
	good := publication(own, chat)
	for want, message := range map[reason][]byte{
		allowed:       good,
		notExported:   publication(own, db),
		foreignSource: publication(theirs, chat),
		foreignName:   subscription(chat),
		steering:      publication(own, chat, number(8, 1)),
		unreadable:    publication(own, chat, field(2, encodeName(db))),
	} {
		linked(platform("enforce")).send(good, message).wantShown(t, want, true)
	}
	v := linked(platform("enforce")).send(good)
	v.SetTerms(platform("enforce", &slimcppb.NameRule{Match: chat, Announce: groups("nobody")}))
	v.send(good).wantShown(t, outsideSegments, true)
}

func TestATenantLosesItsConnectionWithItsLastSegment(t *testing.T) {
	for mode, ends := range map[string]bool{"enforce": true, "report": false} {
		v, without := linked(platform(mode)), platform(mode)
		without.Segments = nil
		if v.SetTerms(without); v.node.closed != ends {
			t.Errorf("under %s the connection has ended: %t", mode, v.node.closed)
		}
	}
}

func TestCountlessSubscriptionsEndWithNewRulesAndNotWithANewTenant(t *testing.T) {
	v := linked(platform("enforce"))
	for i := range maxSubscriptions + 1 {
		v.send(subscription(fmt.Sprint("acme/rooms/", i)))
	}
	grown := platform("enforce")
	grown.Segments = append(grown.Segments, groups("acme", "initech"))
	if v.SetTerms(grown); v.node.closed {
		t.Fatal("a new tenant has ended the connection")
	}
	v.send(publication(own, "initech/app/client")).wantShown(t, allowed, true)
	if v.SetTerms(platform("enforce", &slimcppb.NameRule{Match: "x/*/*"})); !v.node.closed {
		t.Error("the connection outlasts rules that it cannot be checked against")
	}
}

func TestARepeatedSubscriptionIsNotOneTooMany(t *testing.T) {
	v := linked(platform("enforce"))
	for i := range maxSubscriptions {
		v.send(subscription(fmt.Sprint("acme/rooms/", i)))
	}
	v.send(subscription("acme/rooms/0"))
	if v.SetTerms(platform("enforce", &slimcppb.NameRule{Match: "x/*/*"})); v.node.closed {
		t.Error("rules that allow all its names have ended the connection")
	}
}

func TestModeChangesAtAnyByte(t *testing.T) {
	good, bad := publication(own, chat), publication(own, db)
	for _, modes := range [][2]string{{"", "enforce"}, {"enforce", "report"}} {
		for _, message := range [][]byte{good, bad} {
			wire := newVisit(nil, "acme", 1<<16)
			for data := range slices.Chunk(prefixed(message), 50) {
				_ = wire.WriteData(1, false, data)
			}
			for at := range wire.sent {
				v := linked(platform(modes[0]))
				_, _ = v.Write(wire.sent[:at])
				v.SetTerms(platform(modes[1]))
				_, _ = v.Write(wire.sent[at:])
				got, enforces := v.send(bad).arrived().messages[1:], modes[1] == "enforce"
				if mayEnd := enforces && bytes.Equal(message, bad); mayEnd && v.err != nil && len(got) == 0 {
					continue
				}
				if v.err != nil || len(got) != 2 || isBlank(got[1]) != enforces || bytes.Equal(message, good) && !bytes.Equal(got[0], good) {
					t.Fatalf("%q at byte %d: the error is %v, and the node has got %x", modes, at, v.err, got)
				}
				if enforces && at < 100 && bytes.Equal(got[0], bad) {
					t.Fatalf("a header that was completed under enforce has passed, at byte %d", at)
				}
			}
		}
	}
}

func TestPingsOvertakeAHeaderThatWaits(t *testing.T) {
	v, stream := linked(platform("enforce")), prefixed(publication(own, chat))
	_ = v.WriteData(1, false, stream[:30])
	_ = v.WritePing(false, [8]byte{})
	if got := v.arrived(); got.pings != 1 || got.ended {
		t.Errorf("the node has got %+v", got)
	}
	_ = v.WriteData(1, true, stream[30:])
	if got := v.arrived(); len(got.messages) != 2 || !got.ended {
		t.Errorf("the node has got %+v", got)
	}
}

func TestALargeMessageIsNotBuffered(t *testing.T) {
	v := linked(platform("enforce")).send(field(3, between(own, db), field(3, make([]byte, 4<<20))))
	reader := reflect.ValueOf(v.conn.(*conn).reader).Elem()
	held, header := reader.FieldByName("buffered").Cap(), reader.FieldByName("scanner").FieldByName("header").Cap()
	if held+header > 2*maxFrameBytes || !isBlank(v.arrived().messages[1]) {
		t.Errorf("the buffers have %d and %d bytes", held, header)
	}
	if _ = v.conn.Close(); len(v.conns) > 0 || !v.node.closed {
		t.Error("a closed connection is kept")
	}
}

func TestRulesThatCannotBeReadAllowNothing(t *testing.T) {
	linked(platform("enforce", &slimcppb.NameRule{Match: "a/**"})).send(publication(own, chat)).wantShown(t, outsideSegments, true)
}

func TestAFloodOfRefusalsIsFewLinesAndOneCounter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		v := linked(platform("enforce"))
		v.refusals.log = hclog.New(&hclog.LoggerOptions{Output: &log})
		for i := range 500 {
			<-time.After(time.Second)
			v.send(publication(own, fmt.Sprint("x/\x1b\n/", i)))
		}
		const example = `from "acme/app/client" to "x/\x1b\n/499"`
		if got := v.Refusals(); len(got) != 1 || got[0].GetCount() != 500 || got[0].GetExample() != example || strings.Count(log.String(), "\n") != maxLoggedPerNamespace {
			t.Fatalf("the refusals are %v, and the log is\n%s", got, &log)
		}
		<-time.After(11 * time.Minute)
		if got := v.Refusals(); len(got) != 1 || got[0].GetCount() != 500 || got[0].GetExample() != "" {
			t.Errorf("later the refusals are %v", got)
		}
		<-time.After(counterLifetime)
		if got := v.Refusals(); len(got) > 0 {
			t.Errorf("a day later the refusals are %v", got)
		}
	})
}

func BenchmarkConnection(b *testing.B) {
	var rules []*slimcppb.NameRule
	for i := range 1000 {
		rules = append(rules, &slimcppb.NameRule{Match: fmt.Sprintf("hub/team%d/*", i)})
	}
	message := field(3, between(own, chat), field(3, make([]byte, 1000)))
	wire := newVisit(nil, "acme", 1<<16).send(message).sent
	for _, mode := range []string{"", "enforce"} {
		b.Run("mode="+mode, func(b *testing.B) {
			v := linked(platform(mode, rules...))
			for b.Loop() {
				v.node.got = v.node.got[:0]
				if _, err := v.conn.Write(wire); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
