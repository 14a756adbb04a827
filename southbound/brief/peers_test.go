package brief_test

import (
	"strconv"
	"testing"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/brief"
)

func TestWhatANodeOffersHasTheSumOfWhatItsPeerHeard(t *testing.T) {
	offering, hearing, unasked := brief.NewReader(nil, nil), brief.NewReader(nil, nil), brief.NewReader(nil, nil)
	offering.SumPeers(seed)
	hearing.SumPeers(seed)
	trim(t, offering, list(entry("x", remote, edge), entry("y", peer, edge), entry("z", peer)))
	for _, text := range []string{"y", "x"} {
		heard := hearing.PeerSums().GetHeard()[brief.PeerKey(seed, "n")]
		if heard == offering.PeerSums().GetOffered() {
			t.Errorf("the sums are equal without %s", text)
		}
		trim(t, hearing, list(entry(text, peer)))
	}
	if sums := hearing.PeerSums(); sums.GetOffered() != 0 || sums.GetHeard()[brief.PeerKey(seed, "n")] != offering.PeerSums().GetOffered() {
		t.Errorf("heard %v, offered %v", sums, offering.PeerSums())
	}
	if trim(t, unasked, list(entry("x", peer))); unasked.PeerSums() != nil {
		t.Error("sums that nobody asked for")
	}
}

func TestSumsOfPeersStayWithinWhatAReplicaAccepts(t *testing.T) {
	r, e := brief.NewReader(nil, nil), entry("x", peer)
	r.SumPeers(seed)
	for i := range 20_000 {
		e.Connections[0].PeerNodeId = new(strconv.Itoa(i))
		trim(t, r, list(e))
	}
	if !brief.Bounded(&slimcppb.RouteSums{Peers: r.PeerSums()}) {
		t.Errorf("there are sums of %d peers", len(r.PeerSums().GetHeard()))
	}
}
