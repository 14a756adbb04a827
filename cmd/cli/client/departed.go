package client

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// ServerHasLeft reports whether nothing listens at the command's server, and the other replicas of its
// context know no member on that host. A replica that has left cannot say so itself.
func (c *Client) ServerHasLeft(command *cobra.Command) bool {
	asked, err := c.Endpoints(command)
	if err != nil || asked[0].contextServers == "" || !errors.Is(tryPort(command.Context(), asked[0].Address), syscall.ECONNREFUSED) {
		return false
	}
	others := New(c.program, c.defaultServer)
	others.flags, others.warnedOfFiles = c.flags, true
	others.flags.server = asked[0].contextServers
	endpoints, err := others.Endpoints(command)
	if err != nil || !mayBeReplica(asked[0].Address, endpoints) {
		return false
	}
	servers := newServerPool(endpoints, asked[0].timeout)
	defer servers.close()
	ctx, cancel := context.WithTimeout(command.Context(), asked[0].timeout)
	defer cancel()
	var cluster *slimcppb.ClusterStatusResponse
	if servers.call(ctx, func(ctx context.Context, api API) (err error) {
		cluster, err = api.ClusterStatus(ctx, &slimcppb.ClusterStatusRequest{})
		return err
	}) != nil {
		return false
	}
	hasMemberAt := func(server Endpoint) bool {
		return slices.ContainsFunc(cluster.GetReplicas(), func(r *slimcppb.ReplicaStatus) bool {
			return hostOf(r.GetAddress()) == hostOf(server.Address)
		})
	}
	// The members may know each other by other names than the context has. The one that answers shows whether they do.
	// A member that is down could be the server under yet another name.
	isDown := func(r *slimcppb.ReplicaStatus) bool { return r.GetContact() != slimcppb.Contact_CONTACT_ANSWERS }
	return cluster.GetLeaderWorks() && hasMemberAt(servers.current()) && !hasMemberAt(asked[0]) &&
		!slices.ContainsFunc(cluster.GetReplicas(), isDown)
}

// mayBeReplica reports whether an address is like those of a context's replicas, and so is no port-forward
// and no wrong port.
func mayBeReplica(address string, replicas []Endpoint) bool {
	host, port, _ := net.SplitHostPort(address)
	isLocal := host == "localhost" || net.ParseIP(host).IsLoopback()
	return slices.ContainsFunc(replicas, func(replica Endpoint) bool {
		return replica.Address == address || !isLocal && strings.HasSuffix(replica.Address, ":"+port)
	})
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address) // The host of a Unix socket is "".
	return host
}
