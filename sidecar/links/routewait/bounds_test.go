package routewait_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/linkwire"
)

func TestALinkThatEndsReleasesOnlyItsOwnMessages(t *testing.T) {
	withStage(t, func(r *rig) {
		other, _ := linkwire.Open(r.t, r.Wrap)
		other.Send(request("new-1", 1))
		r.in.Send(request("new-2", 1))
		if err := r.in.WriteData(1, true, nil); err != nil {
			r.t.Fatal(err)
		}
		r.in.Expect(request("new-2", 1))
		other.Expect()
	})
}

func TestALinkEndsThatDoesNotTakeAReleasedMessage(t *testing.T) {
	withStage(t, func(r *rig) {
		near, far := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, far) }()
		in, _ := linkwire.Open(r.t, func(line, _ net.Conn, contain func(func())) (_, _ net.Conn) { return r.Wrap(line, near, contain) })
		in.Send(request("new", 1))
		_ = far.SetReadDeadline(time.Now()) // The node stops reading.
		<-time.After(2 * time.Minute)
		if _, err := far.Read(nil); !errors.Is(err, io.EOF) {
			r.t.Errorf("the link is still open: %v", err)
		}
	})
}

func TestNamesWithoutARouteAreNotRememberedWithoutBound(t *testing.T) {
	withStage(t, func(r *rig) {
		r.waits(r.in, request("new", 1), "new")
		for link := range 64 {
			in, _ := linkwire.Open(r.t, r.Wrap)
			for i := range 256 {
				in.Send(request(fmt.Sprint("new-", link, "-", i), 1))
			}
			r.confirm()
		}
		r.waits(r.in, request("new", 2), "new")
	})
}
