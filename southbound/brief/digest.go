package brief

import (
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxConnections bounds the per-connection checksums of one list, since a node chooses the connection ids.
const maxConnections = 1 << 14

// Hash returns what one route adds to the checksum of its connection. A checksum does not depend on the
// order of a list, and a route that is listed twice counts twice. Replicas and sidecars of different
// versions must agree on Hash, or they read every list in full (protocol H7).
func Hash(seed uint64, encodedName, linkID string) uint64 {
	return HashRoute(hashString(seed, encodedName), linkID)
}

// HashName hashes an encoded name, as the first step of Hash.
func HashName(seed uint64, encodedName []byte) uint64 { return hash(seed, encodedName) }

// HashRoute combines the result of HashName with a link id, as the second step of Hash.
func HashRoute(nameHash uint64, linkID string) uint64 { return hashString(nameHash, linkID) }

// hashString is like hash, but takes a string without copying it.
func hashString(seed uint64, content string) uint64 {
	var state xxhash.Digest
	state.ResetWithSeed(seed)
	_, _ = state.WriteString(content) // WriteString never fails.
	return state.Sum64()
}

func hash(seed uint64, content []byte) uint64 {
	var state xxhash.Digest
	state.ResetWithSeed(seed)
	_, _ = state.Write(content) // Write never fails.
	return state.Sum64()
}

// Sum returns the checksum of a connection's routes in a digest. It returns false if the node lists no
// route over that connection.
func Sum(digest *slimcppb.Digest, connection uint64) (uint64, bool) {
	at, ok := slices.BinarySearch(digest.GetConnections(), connection)
	if !ok || at >= len(digest.GetSums()) {
		return 0, ok
	}
	return digest.GetSums()[at], true
}

// routeDigest accumulates the checksums of the routes in one list, by connection.
type routeDigest struct {
	seed                 uint64
	keptNames            map[string]bool
	checksumByConnection map[uint64]uint64 // by connection id
	invalid              bool
}

func newDigest(request *slimcppb.DigestRequest) *routeDigest {
	if request == nil {
		return nil
	}
	d := &routeDigest{seed: request.GetSeed(), keptNames: map[string]bool{}, checksumByConnection: map[uint64]uint64{}}
	for _, name := range request.GetNames() {
		d.keptNames[string(name)] = true
	}
	return d
}

// add adds a route to its connection's checksum as Hash does, given the hash of its name. It returns
// false once maxConnections is reached.
func (d *routeDigest) add(name uint64, over *connection) bool {
	if len(d.checksumByConnection) == maxConnections {
		return false
	}
	d.checksumByConnection[over.id] += hash(name, over.linkID)
	return true
}

// invalidate makes the digest omit its checksums. It is called for a route with an unknown field, which
// may change the meaning of the routes that were summed.
func (d *routeDigest) invalidate() {
	if d != nil {
		d.invalid = true
	}
}

// Digest returns the checksums over all chunks, or nil if none were requested.
func (r *Reader) Digest() *slimcppb.Digest {
	if r.digest == nil {
		return nil
	}
	result := &slimcppb.Digest{Connections: slices.Sorted(maps.Keys(r.digest.checksumByConnection))}
	if !r.digest.invalid {
		for _, connection := range result.Connections {
			result.Sums = append(result.Sums, r.digest.checksumByConnection[connection])
		}
	}
	return result
}

// Bounded reports whether the checksums that a sidecar has sent cover at most maxConnections
// connections and peers, as those of a Reader do.
func Bounded(sums *slimcppb.RouteSums) bool {
	links := sums.GetDigest()
	return max(len(links.GetConnections()), len(links.GetSums()), len(sums.GetPeers().GetHeard())) <= maxConnections
}
