package inbound

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/test/bufconn"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

// countedConn counts its writes, and reads so many bytes at most.
type countedConn struct {
	net.Conn
	writes, readLimit int
}

func (c *countedConn) Read(p []byte) (int, error) { return c.Conn.Read(p[:min(len(p), c.readLimit)]) }

func (c *countedConn) Write(p []byte) (int, error) {
	c.writes++
	return c.Conn.Write(p)
}

func batchedPair(t *testing.T, readLimit int) (site *tls.Conn, hub net.Conn, wire *countedConn) {
	t.Helper()
	port := bufconn.Listen(1 << 20)
	dialled := make(chan *tls.Conn, 1)
	go func() {
		conn := tls.Client(must.Value(port.Dial()), siteOf("a").security())
		_ = conn.Handshake() // The hub's end fails too.
		dialled <- conn
	}()
	wire = &countedConn{Conn: must.Value(port.Accept()), readLimit: readLimit}
	under := &bufferedSocket{Conn: wire}
	secured := tls.Server(under, siteOf("hub").security())
	if err := secured.Handshake(); err != nil {
		t.Fatal(err)
	}
	return <-dialled, newBatchedConn(secured, under), wire
}

func TestBatchesPassEveryByteAndThenTheEnd(t *testing.T) {
	content := make([]byte, 200_000)
	must.Value(rand.NewChaCha8([32]byte{}).Read(content))
	// The small limits end a batch in the middle of a record.
	for readLimit, mostReads := range map[int]int{1 << 20: 5, 20_000: 15, 777: 50} {
		synctest.Test(t, func(t *testing.T) {
			site, hub, _ := batchedPair(t, readLimit)
			must.Value(site.Write(content))
			_ = site.Close()
			var got []byte
			var err error
			reads := 0
			for buffer := make([]byte, batchBytes); err == nil; reads++ {
				var n int
				n, err = hub.Read(buffer)
				got = append(got, buffer[:n]...)
			}
			if !bytes.Equal(got, content) || !errors.Is(err, io.EOF) || reads > mostReads {
				t.Errorf("reads of %d: %d bytes in %d reads, and then %v", readLimit, len(got), reads, err)
			}
		})
	}
}

func TestBatchIsOneWriteAndWaitsForNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		site, hub, wire := batchedPair(t, 1<<20)
		defer site.Close()
		must.Value(site.Write([]byte("x")))
		buffer := make([]byte, batchBytes)
		expect(t, "a read returns what is at hand", must.Value(hub.Read(buffer)) == 1)
		for range 2 {
			before := wire.writes
			expect(t, "all records go in one write", must.Value(hub.Write(buffer)) == batchBytes && wire.writes == before+1)
			expect(t, "they arrive", must.Value(io.ReadFull(site, buffer)) == batchBytes)
		}
		_ = wire.Close()
		_, err := hub.Write(buffer)
		expect(t, "a failed write is an error", err != nil)
	})
}
