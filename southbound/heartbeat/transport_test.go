package heartbeat

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	experimental "google.golang.org/grpc/experimental/credentials"

	"github.com/slim-cp/slim-cp/internal/network/frames"
	"github.com/slim-cp/slim-cp/test/rig/authority"
)

func TestOnlyThePayloadOfDataFramesIsFound(t *testing.T) {
	var wire bytes.Buffer
	framer := http2.NewFramer(&wire, nil)
	_ = framer.WriteSettingsAck()
	_ = framer.WritePing(false, [8]byte{}) // Its payload looks like the header of a DATA frame.
	from := wire.Len() + frames.HeaderBytes
	_ = framer.WriteData(1, false, make([]byte, 70_000))
	to := wire.Len()
	_ = framer.WriteWindowUpdate(1, 5)
	_ = framer.WriteData(1, false, nil)
	for _, size := range []int{1, 4, 9, 1000, 1 << 20} {
		var f frames.Scanner
		at := 0
		for chunk := range slices.Chunk(wire.Bytes(), size) {
			if got, want := hasDataPayload(&f, chunk), at < to && at+len(chunk) > from; got != want {
				t.Fatalf("%d bytes at %d: %t, want %t", size, at, got, want)
			}
			at += len(chunk)
		}
	}
}

// trickle delivers a thousand bytes a second.
type trickle struct{ net.Conn }

func (c trickle) Read(p []byte) (int, error) {
	<-time.After(100 * time.Millisecond)
	return c.Conn.Read(p[:min(len(p), 100)])
}

func TestRecordThatIsStillArrivingCountsAsLife(t *testing.T) {
	ca := authority.New(t)
	ca.Issue(t, "replica", "replica.test")
	pair, err := tls.LoadX509KeyPair(ca.Path("replica.pem"), ca.Path("replica.key"))
	if err != nil {
		t.Fatal(err)
	}
	trust, now := ca.Trust(), time.Now()
	trust.Time = func() time.Time { return now }
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer near.Close()
		const payload = 10_000
		go func() {
			replica := tls.Server(far, &tls.Config{Certificates: []tls.Certificate{pair}, DynamicRecordSizingDisabled: true})
			_ = http2.NewFramer(replica, nil).WriteData(1, false, make([]byte, payload))
		}()
		watch := NewWatch()
		conn, _, err := watch.Wrap(experimental.NewTLSWithALPNDisabled(trust)).ClientHandshake(t.Context(), "replica.test", trickle{near})
		if err != nil {
			t.Fatal(err)
		}
		watch.SetPeriod(Period)
		reading, done := context.WithCancel(t.Context())
		go func() { _, _ = io.ReadFull(conn, make([]byte, frames.HeaderBytes+payload)); done() }()
		began := time.Now()
		if silent := watch.AwaitSilence(reading); silent || time.Since(began) < 10*time.Second {
			t.Errorf("after %v the replica is silent: %t", time.Since(began), silent)
		}
	})
}
