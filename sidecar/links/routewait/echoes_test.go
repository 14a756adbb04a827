package routewait_test

import (
	"slices"
	"testing"

	"github.com/slim-cp/slim-cp/sidecar/links/routewait"
	"github.com/slim-cp/slim-cp/test/rig/linkwire"
)

func TestAnEchoIsDroppedAndCountedOnceHoweverItIsSplit(t *testing.T) {
	for _, size := range []int{0, 20 << 10} {
		said := func(id, ttl uint64) linkwire.Message {
			return linkwire.Message{
				Kind: linkwire.Data, From: name("paris"), To: name("room"), Session: 1, ID: id, TTL: ttl, InChannel: true, Bytes: size,
			}
		}
		for _, frameBytes := range []int{1, 7, 50, 150, 1000, linkwire.MaxFrameBytes} {
			withStage(t, func(r *rig) {
				sendInFrames := func(way *linkwire.Way, stream ...[]byte) {
					for part := range slices.Chunk(slices.Concat(stream...), frameBytes) {
						if err := way.WriteData(1, false, part); err != nil {
							r.t.Fatal(err)
						}
					}
				}
				sent, echo, newer := said(70, 7), said(70, 4), said(71, 4)
				sendInFrames(r.in, sent.Encode())
				r.in.Expect(sent)
				sendInFrames(r.out, echo.Encode(), echo.Encode(), newer.Encode())
				r.out.Expect(newer)
				r.wantCounts(routewait.Counts{Echoes: 2})
			})
		}
	}
}
