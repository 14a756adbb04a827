package northbound

import (
	"fmt"
	"testing"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

// Clients accept a trailer of 8 KiB, and Base64 adds a third to each bitmap.
func TestTheBitmapsOfALargeFleetFitIntoTheTrailer(t *testing.T) {
	f := newFleet(t, mesh())
	for i := range 11_000 {
		f.register(fmt.Sprintf("g%d/%04d", i/4000, i%4000))
	}
	f.lose("g2/2997")
	f.depart("g2/2997")
	f.silence("g2/2998")
	f.hold("g2/2999")
	stream, err := f.operator(t).ListNodes(t.Context(), &controlplanepb.NodeListRequest{})
	if err != nil {
		t.Fatal(err)
	}
	for err == nil {
		_, err = stream.Recv()
	}
	bytes := 0
	for _, key := range []string{departedKey, silentKey, sidecarKey} {
		for _, bitmap := range stream.Trailer().Get(key) {
			bytes += len(bitmap)
		}
	}
	if bytes == 0 || bytes > 4<<10 {
		t.Errorf("the bitmaps have %d bytes", bytes)
	}
}
