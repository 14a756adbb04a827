package outbox

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"

	"github.com/slim-cp/slim-cp/internal/network/frames"
	"github.com/slim-cp/slim-cp/test/rig/linkwire"
	"github.com/slim-cp/slim-cp/test/rig/must"
)

// upTo returns a number from 1 to limit, of which small ones are as likely as large ones.
func upTo(random *rand.Rand, limit int) int { return 1 + random.IntN(min(limit, 1<<random.IntN(21))) }

// playRandomly gives a link random messages, frames, credit and pauses.
func playRandomly(l *link, seed uint64) {
	random, cuts := rand.New(rand.NewPCG(seed, 1)), rand.New(rand.NewPCG(seed, 2))
	l.with(func() {
		l.cut = func(limit int) int {
			if cuts.IntN(3) == 0 {
				return upTo(cuts, limit)
			}
			return limit
		}
	})
	for range 150 {
		switch draw := random.IntN(20); draw {
		case 0:
			l.setHanging(random.IntN(2) == 0)
		case 1:
			l.with(func() { l.lineRate = []int{0, 20 * kB, 300 * kB, 5 * MB}[random.IntN(4)] })
		case 2, 3:
			<-time.After(time.Duration(upTo(random, 10_000)) * time.Millisecond)
		case 4:
			l.toSite.do(func(f *http2.Framer) error { return f.WritePing(false, [8]byte{}) })
		case 5:
			l.toNode.do(func(f *http2.Framer) error { return f.WriteData(1, false, make([]byte, 100)) })
		default:
			l.sendAs(fmt.Sprint(random.IntN(3)), uint32(upTo(random, 6)), upTo(random, 150*kB)-1)
		}
	}
}

func TestWhatIsNotDroppedArrivesWholeOnceAndInOrder(t *testing.T) {
	const seeds = 40
	withDrops := 0
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pool := NewPool(int64(seed%4) * 3 * MB)
				var players sync.WaitGroup
				for i := range 1 + seed%3 {
					l := open(t, pool, []int{siteWindow, frames.InitialWindow, 3000}[(seed/4+i)%3])
					players.Go(func() {
						playRandomly(l, seed<<8+i)
						if missing := l.missing(); len(missing) > 0 && pool.bound == maxPoolBytes {
							t.Errorf("an outbox with room has dropped %v", missing)
						}
					})
				}
				players.Wait()
				if totals := pool.Totals(); totals.Memory != 0 || len(pool.backlogged) > 0 {
					t.Errorf("the pool is left with %+v", totals)
				} else if totals.Dropped > 0 {
					withDrops++
				}
			})
		})
	}
	if t.Logf("%d seeds had drops", withDrops); withDrops < seeds/5 {
		t.Error("the model has too few drops to show anything")
	}
}

// tape is a node that writes some bytes, in reads of one size, and then closes the connection.
type tape struct {
	net.Conn
	in   *bytes.Reader
	size int
	got  linkwire.End
}

func (n *tape) Read(p []byte) (int, error)     { return n.in.Read(p[:min(len(p), n.size)]) }
func (n *tape) Write(p []byte) (int, error)    { return n.got.Write(p) }
func (*tape) SetWriteDeadline(time.Time) error { return nil }
func (*tape) Close() error                     { return nil }

// dataOf returns the payload of the DATA frames, and reports whether the last frame is whole.
func dataOf(scanner frames.Scanner, wire []byte) (data []byte, isWhole bool) {
	piece := frames.Piece{EndsFrame: true}
	for len(wire) > 0 {
		if piece, wire = scanner.Next(wire); piece.Part == frames.Payload && piece.Type == frames.Data {
			data = append(data, piece.Bytes...)
		}
	}
	return data, piece.EndsFrame
}

func FuzzOutboxWritesWholeFramesAndKeepsNothing(f *testing.F) {
	var site, node bytes.Buffer
	site.WriteString(http2.ClientPreface)
	for _, end := range []*bytes.Buffer{&site, &node} {
		framer := http2.NewFramer(end, nil)
		_ = framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 30})
		_ = framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte("ab")})
		_ = framer.WriteContinuation(1, true, []byte("cd"))
		for session := range uint64(3) {
			_ = framer.WriteData(1, false, linkwire.Message{Kind: linkwire.Data, Session: session, Bytes: 9}.Encode())
			_ = framer.WriteWindowUpdate(1, 10)
		}
		_ = framer.WriteData(1, true, nil)
	}
	f.Add(site.Bytes(), node.Bytes(), uint8(6))
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"), []byte("HTTP/1.1 400 Bad Request\r\n\r\n"), uint8(0))
	f.Fuzz(func(t *testing.T, fromSite, fromNode []byte, size uint8) {
		synctest.Test(t, func(t *testing.T) {
			pool, node := NewPool(0), &tape{in: bytes.NewReader(fromNode), size: int(size) + 1}
			c := pool.Wrap(node, "rome", func(run func()) { run() })
			for part := range slices.Chunk(fromSite, node.size) {
				if _, err := c.Write(part); err != nil {
					break
				}
			}
			var forSite bytes.Buffer
			_, _ = io.Copy(struct{ io.Writer }{&forSite}, struct{ io.Reader }{c})
			must.Succeed(t, c.Close())
			<-time.After(drainTime)

			written, _ := dataOf(frames.NewClientScanner(), fromSite)
			if passed, isWhole := dataOf(frames.NewClientScanner(), node.got.Bytes()); !isWhole || !bytes.HasPrefix(written, passed) {
				t.Errorf("the node gets %q", node.got.Bytes())
			}
			written, _ = dataOf(frames.Scanner{}, fromNode)
			if passed, isWhole := dataOf(frames.Scanner{}, forSite.Bytes()); !isWhole || len(passed) > len(written) {
				t.Errorf("the site gets %q", forSite.Bytes())
			}
			if pool.memory != 0 || len(pool.memoryByGroup) > 0 || len(pool.backlogged) > 0 {
				t.Errorf("the pool is left with %d bytes: %v", pool.memory, pool.memoryByGroup)
			}
		})
	})
}
