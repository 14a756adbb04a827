package raftnet

import (
	"strings"

	"github.com/hashicorp/raft"
)

// addressSeparator separates the id from the HOST:PORT in an address of the form ID@HOST:PORT. Raft
// rejects two members with the same address, but a member may be down while another one has taken over
// its address.
const addressSeparator = "@"

// AddressForConfig returns the address to store for a replica in Raft's configuration: its HOST:PORT, or
// ID@HOST:PORT if another member has the same HOST:PORT.
func AddressForConfig(id, advertise string, servers []raft.Server) raft.ServerAddress {
	for _, server := range servers {
		if string(server.ID) != id && HostPort(server.Address) == advertise {
			return raft.ServerAddress(id + addressSeparator + advertise)
		}
	}
	return raft.ServerAddress(advertise)
}

// HostPort returns the HOST:PORT in an address of Raft's configuration.
func HostPort(address raft.ServerAddress) string {
	if _, after, found := strings.Cut(string(address), addressSeparator); found {
		return after
	}
	return string(address)
}
