package raftnet

import (
	"strings"

	"github.com/hashicorp/raft"
)

// addressMark separates the id from the HOST:PORT in an address that Raft's
// configuration has twice otherwise: it takes no two members with one address, but a
// member may be down whose address another one has now.
const addressMark = "@"

// Address is a replica's address as Raft's configuration may hold it.
func Address(id, advertise string, servers []raft.Server) raft.ServerAddress {
	for _, server := range servers {
		if string(server.ID) != id && HostPort(server.Address) == advertise {
			return raft.ServerAddress(id + addressMark + advertise)
		}
	}
	return raft.ServerAddress(advertise)
}

// HostPort returns the HOST:PORT in an address of Raft's configuration.
func HostPort(address raft.ServerAddress) string {
	if _, after, found := strings.Cut(string(address), addressMark); found {
		return after
	}
	return string(address)
}
