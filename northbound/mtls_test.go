package northbound

import (
	"math/big"
	"strings"
	"testing"

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
)

func TestListNodesMarksThoseWithMTLS(t *testing.T) {
	for name, c := range map[string]struct {
		hub  func(*fleet)
		want string // one digit for each of bare/1, hub/1 and site/1
	}{
		"a hub with a sidecar":           {func(f *fleet) { f.registerWithLinkKey("hub", "hub:1") }, "011"},
		"a hub that serves its own port": {func(f *fleet) { f.register("hub/1", gateway("hub:1")) }, "000"},
	} {
		f := newFleet(t, mesh())
		c.hub(f)
		f.registerWithLinkKey("site", "")
		f.register("bare/1", inner())
		stream, err := f.operator(t).ListNodes(t.Context(), &controlplanepb.NodeListRequest{})
		if err != nil {
			t.Fatal(err)
		}
		for err == nil {
			_, err = stream.Recv()
		}
		bits, got := new(big.Int).SetBytes([]byte(strings.Join(stream.Trailer().Get(mtlsKey), ""))), ""
		for n := range 3 {
			got += string("01"[bits.Bit(n)])
		}
		if got != c.want {
			t.Errorf("%s: the marks are %s, want %s", name, got, c.want)
		}
	}
}
