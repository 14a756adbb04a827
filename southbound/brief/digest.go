package brief

import (
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxConnections bounds the sums of one list: a node chooses the numbers.
const maxConnections = 1 << 14

// Hash returns what one route adds to the sum of its connection. A sum does not depend on the
// order of a list, and a route that is listed twice counts twice. Replicas and sidecars of different
// versions must agree on it, or they read every list in full (protocol H7).
func Hash(seed uint64, encodedName, linkID string) uint64 {
	return HashRoute(hashString(seed, encodedName), linkID)
}

// HashName is the first half of Hash.
func HashName(seed uint64, encodedName []byte) uint64 { return hash(seed, encodedName) }

// HashRoute is the second half of Hash.
func HashRoute(nameHash uint64, linkID string) uint64 { return hashString(nameHash, linkID) }

// hashString is hash without a copy.
func hashString(seed uint64, content string) uint64 {
	var state xxhash.Digest
	state.ResetWithSeed(seed)
	_, _ = state.WriteString(content) // never fails
	return state.Sum64()
}

func hash(seed uint64, content []byte) uint64 {
	var state xxhash.Digest
	state.ResetWithSeed(seed)
	_, _ = state.Write(content) // never fails
	return state.Sum64()
}

// Sum returns the sum of a connection; false: the node lists no route over it.
func Sum(digest *slimcppb.Digest, connection uint64) (uint64, bool) {
	at, ok := slices.BinarySearch(digest.GetConnections(), connection)
	if !ok || at >= len(digest.GetSums()) {
		return 0, ok
	}
	return digest.GetSums()[at], true
}

// digest sums the routes of one list.
type digest struct {
	seed    uint64
	names   map[string]bool
	sums    map[uint64]uint64 // by connection
	spoiled bool
}

func newDigest(request *slimcppb.DigestRequest) *digest {
	if request == nil {
		return nil
	}
	d := &digest{seed: request.GetSeed(), names: map[string]bool{}, sums: map[uint64]uint64{}}
	for _, name := range request.GetNames() {
		d.names[string(name)] = true
	}
	return d
}

// add sums a route as Hash does, given the hash of its name; false: there is no room.
func (d *digest) add(name uint64, over *connection) bool {
	if len(d.sums) == maxConnections {
		return false
	}
	d.sums[over.number] += hash(name, over.linkID)
	return true
}

// spoil withholds the sums: a field that is not understood may change what was summed.
func (d *digest) spoil() {
	if d != nil {
		d.spoiled = true
	}
}

// Digest returns the sums of all chunks, nil if none were asked for.
func (r *Reader) Digest() *slimcppb.Digest {
	if r.digest == nil {
		return nil
	}
	result := &slimcppb.Digest{Connections: slices.Sorted(maps.Keys(r.digest.sums))}
	if !r.digest.spoiled {
		for _, connection := range result.Connections {
			result.Sums = append(result.Sums, r.digest.sums[connection])
		}
	}
	return result
}

// Bounded reports whether a sidecar's sums are no more than a Reader makes.
func Bounded(sums *slimcppb.RouteSums) bool {
	links := sums.GetDigest()
	return max(len(links.GetConnections()), len(links.GetSums()), len(sums.GetPeers().GetHeard())) <= maxConnections
}
