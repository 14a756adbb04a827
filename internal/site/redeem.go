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

	"github.com/slim-cp/slim-cp/internal/dial"
	"github.com/slim-cp/slim-cp/internal/input"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// connectTimeout is how long one of several replicas has to take a connection.
const connectTimeout = 2 * time.Second

// Redemption says whom a site has asked last, by which route, and what the answer was.
type Redemption struct {
	Address, Route string
	Answer         *slimcppb.RedeemResponse
}

// Redeem offers the site's secret to one replica after the other, until one is available. The error
// is a gRPC status, unless the invitation's CAs cannot be read.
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
		if s.Via != "" { // It leads to any one of the replicas, whose certificate must have a name of the invitation.
			common.ServerName, _, _ = net.SplitHostPort(address)
			last.Address, address = s.Via+" as "+common.ServerName, s.Via
		}
		var connection *grpc.ClientConn
		connection, last.Route, err = dial.Cluster{Addresses: []string{address}, Common: common}.Connect(ctx, s.patience(ctx, i)...)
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

// patience bounds the connecting to one of several replicas. The last has longer, since a proxy may be slow for all.
func (s Site) patience(ctx context.Context, index int) []grpc.DialOption {
	if len(s.Addresses) == 1 {
		return nil
	}
	limit := connectTimeout
	if deadline, limited := ctx.Deadline(); limited && index == len(s.Addresses)-1 {
		limit = max(limit, time.Until(deadline)/2)
	}
	return []grpc.DialOption{grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: limit})}
}
