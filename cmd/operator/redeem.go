package operator

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/input"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// joinTimeout bounds a redemption where no limit is given.
const joinTimeout = 30 * time.Second

// redeem also reports whether the cluster has refused the invitation for certain.
func (j *joining) redeem(ctx context.Context, line *slimcppb.InvitationLine) (refused bool, err error) {
	security := &tls.Config{MinVersion: tls.VersionTLS12}
	if len(j.Authorities) > 0 {
		authorities, err := x509.ParseCertificates(slices.Concat(j.Authorities...))
		if err != nil {
			return false, fmt.Errorf("the authority in the invitation: %w", err)
		}
		security.RootCAs = input.Pool(authorities)
	}
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, joinTimeout)
		defer cancel()
	}
	deadline, _ := ctx.Deadline()
	limit := time.Until(deadline).Round(time.Second)
	replicas := newServers(mapped(j.Addresses, func(address string) endpoint { return endpoint{address: address, tls: security, userAgent: "slim-cp"} }), limit)
	defer replicas.close()
	err = replicas.call(ctx, func(ctx context.Context, c client) (err error) {
		j.redeemed, err = c.Redeem(ctx, &slimcppb.RedeemRequest{Code: line.GetCode(), Secret: j.Secret})
		return err
	})
	// The hints of a callError are about flags that this command does not use.
	failed := "redeem the invitation at " + replicas.asked().address + ": " + (&callError{limit: limit, cause: err}).reason()
	switch status.Code(err) {
	case codes.OK:
		return false, nil
	case codes.FailedPrecondition, codes.InvalidArgument:
		return true, errors.New(status.Convert(err).Message())
	case codes.Unimplemented, codes.PermissionDenied, codes.Unauthenticated:
		return false, errors.New(failed + ": the invitation's address must be that of a southbound listener without client_ca or auth")
	case codes.Aborted, codes.DeadlineExceeded, codes.Canceled:
		return false, &exitError{ExitUnknownOutcome, errors.New(failed + " (run the same command again)")}
	}
	return false, errors.New(failed + " (the same command can be run again)")
}
