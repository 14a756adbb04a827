package site

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/internal/network/dial"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// connectTimeout is how long one of several replicas has to accept a connection.
const connectTimeout = 2 * time.Second

// Redemption describes the last attempt to redeem an invitation: the address, how it was reached
// (directly or through a proxy), and the response.
type Redemption struct {
	Address, Route string
	Answer         *slimcppb.RedeemResponse
}

// Redeem sends the invitation's code and the site's secret to one replica after the other, until a
// replica is available. The error is a gRPC status, unless the invitation's CAs cannot be parsed.
func (s Site) Redeem(ctx context.Context, code []byte) (last Redemption, err error) {
	common := dial.Endpoint{TLS: &tls.Config{MinVersion: tls.VersionTLS12}, UserAgent: "slim-cp"}
	if len(s.Authorities) > 0 {
		authorities, err := x509.ParseCertificates(slices.Concat(s.Authorities...))
		if err != nil {
			return last, fmt.Errorf("the CA in the invitation: %w", err)
		}
		common.TLS.RootCAs = input.Pool(authorities)
	}
	err = status.Error(codes.InvalidArgument, "the invitation has no address")
	for i, address := range s.Addresses {
		last = Redemption{Address: address}
		if s.Via != "" { // Dial Via instead. It may lead to any replica, so verify the certificate against each host of the invitation in turn.
			common.ServerName, _, _ = net.SplitHostPort(address)
			last.Address, address = s.Via+" as "+common.ServerName, s.Via
		}
		var connection *grpc.ClientConn
		connection, last.Route, err = dial.Cluster{Addresses: []string{address}, Template: common}.Connect(ctx, s.connectOptions(ctx, i)...)
		if err == nil {
			last.Answer, err = slimcppb.NewSiteServiceClient(connection).Redeem(ctx, &slimcppb.RedeemRequest{Code: code, Secret: s.Secret})
			_ = connection.Close()
		}
		if status.Code(err) != codes.Unavailable || ctx.Err() != nil {
			break
		}
	}
	return last, err
}

// connectOptions returns the dial options that bound connecting to one of several replicas. The last
// replica gets more time, since a slow proxy would affect all of them.
func (s Site) connectOptions(ctx context.Context, index int) []grpc.DialOption {
	if len(s.Addresses) == 1 {
		return nil
	}
	limit := connectTimeout
	if deadline, limited := ctx.Deadline(); limited && index == len(s.Addresses)-1 {
		limit = max(limit, time.Until(deadline)/2)
	}
	return []grpc.DialOption{grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: limit})}
}
