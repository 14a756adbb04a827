package peer

import (
	"net"
	"net/netip"
	"slices"
	"sync"
)

// maxCachedIPs limits the number of replicas in a lastIPCache.
const maxCachedIPs = 256

// dialTarget is one address at which to try to reach a replica.
type dialTarget struct {
	address     string // HOST:PORT; the replica's certificate must contain HOST
	dialAddress string // the same as address, or an IP:PORT that it once resolved to
}

// lastIPCache remembers the IP address at which each replica last answered, so that replicas find each
// other while DNS is down.
type lastIPCache struct {
	mu        sync.Mutex
	byReplica map[string]dialTarget
}

// record stores the remote IP address of a connection on which a replica has answered, if it was
// dialled by host name.
func (r *lastIPCache) record(id, address string, conn net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	remote, isTCP := conn.RemoteAddr().(*net.TCPAddr)
	if _, err := netip.ParseAddrPort(address); err == nil || !isTCP {
		delete(r.byReplica, id)
		return
	}
	if r.byReplica == nil || len(r.byReplica) >= maxCachedIPs {
		r.byReplica = map[string]dialTarget{}
	}
	r.byReplica[id] = dialTarget{address, remote.String()}
}

// dialTargets returns the addresses to dial for a replica, in order. The cached IP address comes
// second: DNS takes precedence, but a DNS server that does not answer must not use up the time for the
// dial.
func (r *lastIPCache) dialTargets(id string, addresses []string) []dialTarget {
	targets := make([]dialTarget, len(addresses))
	for i, address := range addresses {
		targets[i] = dialTarget{address, address}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, ok := r.byReplica[id]; ok && slices.Contains(addresses, last.address) {
		targets = slices.Insert(targets, 1, last)
	}
	return targets
}
