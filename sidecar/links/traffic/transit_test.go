package traffic

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/net/http2"
	"google.golang.org/protobuf/proto"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/sidecar/links/messages"
	"github.com/slim-cp/slim-cp/sidecar/ping/wire"
)

func publication(from, to uint64) []byte {
	name := func(hash uint64) *dataplanepb.Name {
		return &dataplanepb.Name{Name: &dataplanepb.EncodedName{Component_0: 7, Component_1: 8, Component_2: hash}}
	}
	encoded, _ := proto.Marshal(&wire.Message{Publish: &wire.Publish{
		Header: &wire.Header{Source: name(from), Destination: name(to)}, Content: &wire.Content{Payload: &wire.Payload{Type: strings.Repeat("x", 9000)}},
	}})
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(encoded))), encoded...)
}

// connect returns a neighbour's connection, and the function by which that neighbour sends.
func connect(t *testing.T, m *Meter, group string) (net.Conn, func([]byte)) {
	t.Helper()
	line := &tape{}
	counted, end := m.Track(line, nil, group, emptyOutbox)
	t.Cleanup(end)
	send := func(p []byte) {
		line.in.Write(p)
		_, _ = io.ReadAll(counted)
	}
	send(slices.Concat([]byte(http2.ClientPreface), settings(siteWindow), opening(1)))
	return counted, send
}

func TestTransitLeavesOutTheNodesOwnMessages(t *testing.T) {
	const hub, berlin, rome = 1, 2, 3
	own := Services{{7, 8, hub}: true}
	for ends, want := range map[[2]uint64]Transit{{berlin, rome}: {Bytes: 3000, HasQueuedMessages: true}, {hub, rome}: {}, {rome, hub}: {}} {
		for _, way := range []direction{received, sent} {
			m := NewMeter(hclog.NewNullLogger())
			counted, pass := connect(t, m, "rome")
			if way == sent {
				pass = func(p []byte) { _, _ = counted.Write(p) }
			}
			long := publication(ends[0], ends[1])
			pass(slices.Concat(data(1, message(40)), data(1, long[:9]), data(1, long[9:1000]))) // It has begun before the stop.
			m.Transit(own)
			pass(data(1, long[1000:4000]))
			if got := m.Transit(own)["rome"]; got != want {
				t.Errorf("%v in the direction %d: %+v, want %+v", ends, way, got, want)
			}
			if pass(data(1, long[4000:])); m.Transit(own)["rome"].HasQueuedMessages {
				t.Error("a message that has passed is queued")
			}
		}
	}
}

func TestMostNeighboursMustBeSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMeter(hclog.NewNullLogger())
		var senders []func([]byte)
		for _, group := range []string{"a", "b", "c", "d", "d"} {
			_, send := connect(t, m, group)
			senders = append(senders, send)
		}
		<-time.After(4 * time.Second)
		for heard, want := range []bool{true, true, false} {
			if got := m.IsMostlySilent(3 * time.Second); got != want {
				t.Errorf("with %d of 4 heard: %t", heard, got)
			}
			senders[heard](update(1, 1))
		}
	})
}

func TestTransitIsQueuedBetweenMessagesWhileCreditIsLacking(t *testing.T) {
	m, whole, owed := NewMeter(hclog.NewNullLogger()), publication(2, 3), 0
	counted, send := connect(t, m, "rome")
	for ; owed+len(whole) <= siteWindow; owed += len(whole) {
		_, _ = counted.Write(data(1, whole))
	}
	if !m.Transit(Services{})["rome"].HasQueuedMessages {
		t.Error("nothing is queued behind a full window")
	}
	if send(update(1, owed)); m.Transit(Services{})["rome"].HasQueuedMessages {
		t.Error("something is queued although the credit is back")
	}
}

func TestANameThatIsCutShortIsNoTransit(t *testing.T) {
	head := publication(2, 3)[messages.PrefixBytes:]
	for size := range 20 {
		if isTransit(slices.Clip(head[:size]), Services{}) {
			t.Errorf("the first %d bytes count as transit", size)
		}
	}
}
