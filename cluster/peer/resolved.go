package peer

import (
	"net"
	"net/netip"
	"slices"
	"sync"
)

// maxResolved bounds the replicas whose last address is kept.
const maxResolved = 256

// target is where a connection is opened.
type target struct {
	address string // HOST:PORT, whose host the certificate has to hold
	via     string // what is dialled: the address, or the IP:PORT that it once stood for
}

// resolved remembers at which IP address each replica answered last, so that replicas find
// each other while the name server is down.
type resolved struct {
	mu   sync.Mutex
	last map[string]target // by replica id
}

// note takes the connection over which a replica has answered.
func (r *resolved) note(id, address string, conn net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	remote, isTCP := conn.RemoteAddr().(*net.TCPAddr)
	if _, err := netip.ParseAddrPort(address); err == nil || !isTCP {
		delete(r.last, id)
		return
	}
	if r.last == nil || len(r.last) >= maxResolved {
		r.last = map[string]target{}
	}
	r.last[id] = target{address, remote.String()}
}

// targets returns what to dial for a replica. The last IP address comes second: the name server
// has the first word, and a silent one must not use up the time.
func (r *resolved) targets(id string, addresses []string) []target {
	targets := make([]target, len(addresses))
	for i, address := range addresses {
		targets[i] = target{address, address}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, ok := r.last[id]; ok && slices.Contains(addresses, last.address) {
		targets = slices.Insert(targets, 1, last)
	}
	return targets
}
