package brief_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

// Released sidecars make these sums. Other ones need another note.SumsVersion (protocol H7).
func TestSumsMatchTheirVector(t *testing.T) {
	r := brief.NewReader(nil, &slimcppb.DigestRequest{Seed: 7})
	r.SumPeers(9)
	trim(t, r, list(entry("a", remote), entry("b", remote, peer), entry("c", edge), entry("d", peer)))
	want := &slimcppb.RouteSums{
		Digest: &slimcppb.Digest{Connections: []uint64{1}, Sums: []uint64{15386419161954842641}},
		Peers: &slimcppb.PeerSums{
			Offered: 4380726133868477768, Heard: map[uint64]uint64{15926839917769944901: 8987872155063749349},
		},
	}
	if got := (&slimcppb.RouteSums{Digest: r.Digest(), Peers: r.PeerSums()}); !proto.Equal(got, want) {
		t.Errorf("the sums are %v, want %v", got, want)
	}
	if got := hash("a") + hash("b"); got != want.GetDigest().GetSums()[0] {
		t.Errorf("the leader's sum is %d", got)
	}
}
