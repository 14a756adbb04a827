package routewait_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/net/http2"

	"github.com/slim-cp/slim-cp/sidecar/links/guard"
	"github.com/slim-cp/slim-cp/sidecar/links/routewait"
	"github.com/slim-cp/slim-cp/test/rig/linkwire"
)

func run(do func()) { do() }

// anySize is small more often than large.
func anySize(random *rand.Rand, bits int) int { return 1 + random.IntN(1<<random.IntN(bits+1)) }

// script is what a node sends: the messages that must keep their order, and the requests that may wait.
type script struct {
	stream   []byte
	ordered  [][]byte
	requests map[string]int
}

func newScript(random *rand.Rand, junk []byte) script {
	s := script{requests: map[string]int{}}
	for id := range uint64(30) {
		encoded := linkwire.Message{Kind: linkwire.Data, From: name("a"), To: name("b"), ID: id, Bytes: anySize(random, 16)}.Encode()
		switch random.IntN(6) {
		case 0, 1:
			encoded = request(fmt.Sprint("new-", random.IntN(12)), 1).Encode() // Some are retries.
			s.stream = append(s.stream, encoded...)
			s.requests[string(encoded)]++
			continue
		case 2:
			encoded = linkwire.Prefixed(junk[:random.IntN(len(junk)+1)])
			encoded[0] = byte(random.IntN(2))
		}
		s.stream, s.ordered = append(s.stream, encoded...), append(s.ordered, encoded)
	}
	return s
}

// framed cuts a stream into frames, and puts all other kinds between them.
func framed(t *testing.T, random *rand.Rand, stream []byte) []byte {
	var wire bytes.Buffer
	f := http2.NewFramer(&wire, nil)
	headers := func(id uint32, last bool) error {
		return errors.Join(f.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: []byte{0x83}, EndStream: last}), f.WriteContinuation(id, true, []byte{0x84}))
	}
	err := errors.Join(f.WriteSettings(), headers(1, false))
	for len(stream) > 0 {
		n := min(anySize(random, 14), len(stream), linkwire.MaxFrameBytes-256)
		var padding []byte
		switch random.IntN(8) {
		case 0:
			padding = make([]byte, random.IntN(256))
		case 1:
			err = errors.Join(err, f.WritePing(false, [8]byte{}))
		case 2:
			err = errors.Join(err, headers(3, false), f.WriteData(3, true, stream[:n]))
		}
		err, stream = errors.Join(err, f.WriteDataPadded(1, false, stream[:n], padding)), stream[n:]
	}
	switch random.IntN(4) {
	case 0:
		err = errors.Join(err, f.WriteData(1, true, nil))
	case 1:
		err = errors.Join(err, headers(1, true))
	case 2:
		err = errors.Join(err, f.WriteRSTStream(1, http2.ErrCodeCancel))
	}
	if err != nil {
		t.Fatal(err)
	}
	return wire.Bytes()
}

func (s script) check(t *testing.T, sent, got linkwire.Content) {
	if !maps.Equal(sent.Credit, got.Credit) || !slices.Equal(sent.Others, got.Others) || sent.Ended != got.Ended {
		t.Fatalf("credit %v of %v is used; %d of %d other frames have arrived", got.Credit, sent.Credit, len(got.Others), len(sent.Others))
	}
	missing, ordered, blank := maps.Clone(s.requests), s.ordered, 0
	for _, m := range got.Messages {
		switch {
		case len(ordered) > 0 && bytes.Equal(m, ordered[0]):
			ordered = ordered[1:]
		case missing[string(m)] > 0:
			missing[string(m)]--
		case linkwire.IsBlank(m):
			blank++
		default:
			t.Fatalf("this has arrived changed, twice or out of order: %.200x", m)
		}
	}
	for m, count := range missing {
		if blank -= count; count > 1 || count == s.requests[m] {
			t.Errorf("%d of %d copies of a request are missing", count, s.requests[m])
		}
	}
	if len(ordered) > 0 || blank != 0 {
		t.Errorf("%d messages are missing, and %d more are blank than were retried", len(ordered), blank)
	}
}

func FuzzEachMessageArrivesWholeAndOnce(f *testing.F) {
	for seed := range uint64(60) {
		f.Add(seed, []byte("\x1a\x08\x0a\x00\x12\x02\x10\x05\x0a\x00\xff"))
	}
	f.Fuzz(func(t *testing.T, seed uint64, junk []byte) {
		withStage(t, func(r *rig) {
			random := rand.New(rand.NewPCG(seed, 0))
			s, end := newScript(random, junk[:min(len(junk), 24)]), &linkwire.End{} // Longer junk could be a handshake.
			wire := framed(r.t, random, s.stream)
			conn, toNode := r.Wrap(end, end, run)
			if seed%2 == 0 {
				conn, wire = guard.New(hclog.NewNullLogger()).Protect(toNode, "site", nil), append([]byte(http2.ClientPreface), wire...)
			}
			for rest := wire; len(rest) > 0; {
				n := min(anySize(random, 4+int(seed%13)), len(rest))
				if _, err := conn.Write(rest[:n]); err != nil {
					r.t.Fatal(err)
				}
				if rest = rest[n:]; random.IntN(40) == 0 {
					r.confirm()
					synctest.Wait()
				}
			}
			<-time.After(5 * time.Second)
			synctest.Wait()
			s.check(r.t, linkwire.Parse(r.t, wire), linkwire.Parse(r.t, end.Bytes()))
		})
	})
}

func TestAnotherProtocolPassesUnchanged(t *testing.T) {
	line, node := &linkwire.End{}, &linkwire.End{}
	toLine, toNode := routewait.New().Wrap(line, node, run)
	for end, conn := range map[*linkwire.End]net.Conn{line: toLine, node: toNode} {
		var sent []byte
		for _, part := range []string{"P", "OST / HTTP/1.1\r\nHost: a.b\r\n", "\r\n"} {
			_, err := conn.Write([]byte(part))
			if sent = append(sent, part...); err != nil || !bytes.Equal(end.Bytes(), sent) {
				t.Fatalf("%q of %q has arrived: %v", end.Bytes(), sent, err)
			}
		}
	}
}
