package join

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/internal/network/dial"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// redeemTimeout is the default timeout for redeeming an invitation.
const redeemTimeout = 30 * time.Second

// redeem redeems the invitation at the cluster. refused is true if the cluster has definitely refused it.
func (j *groupJoin) redeem(ctx context.Context, line *slimcppb.InvitationLine) (refused bool, err error) {
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, redeemTimeout)
		defer cancel()
	}
	deadline, _ := ctx.Deadline()
	limit := time.Until(deadline).Round(time.Second)
	last, err := j.Redeem(ctx, line.GetCode())
	if _, asked := status.FromError(err); !asked {
		return false, err
	}
	j.response, j.dialRoute = last.Answer, last.Route
	// Give only the reason: the client's hints are about flags that this command does not use.
	failed := "redeem the invitation at " + last.Address + ": " + client.FailureReason(err, limit)
	switch status.Code(err) {
	case codes.OK:
		return false, nil
	case codes.FailedPrecondition, codes.InvalidArgument:
		return true, errors.New(status.Convert(err).Message())
	case codes.Unimplemented, codes.PermissionDenied, codes.Unauthenticated:
		return false, errors.New(failed + ": the invitation's address must be that of a southbound listener without client_ca or auth")
	case codes.Aborted, codes.DeadlineExceeded, codes.Canceled:
		return false, exit.WithCode(exit.UnknownOutcome, errors.New(failed+" (run the same command again)"))
	}
	if dial.ReadCallFailure(err).UnknownAuthority { // An untrusted certificate would fail again, so do not suggest a retry.
		return false, errors.New(failed + ": " + untrustedAdvice(line))
	}
	if j.Kubernetes && j.Via == "" {
		return false, errors.New(failed + " (the same command can be run again; if only pods reach that address, add --via with a port-forward)")
	}
	return false, errors.New(failed + " (the same command can be run again)")
}

// untrustedAdvice returns the advice for a server certificate that no trusted CA has signed.
func untrustedAdvice(line *slimcppb.InvitationLine) string {
	if len(line.GetAuthorities()) == 0 {
		return `the invitation has no CA, and this system does not trust the cluster's: ask for a new invitation, from "group invite" with --ca-file`
	}
	return "the CA in the invitation has not signed that certificate: ask for a new invitation with the right --ca-file, or check for a proxy that inspects TLS"
}

// printProxyNote prints a note if the cluster was reached through a proxy, since the site's service
// does not inherit the shell's proxy variables.
func (j *groupJoin) printProxyNote(command *cobra.Command) {
	if j.dialRoute != "" && j.dialRoute != dial.DirectRoute {
		fmt.Fprintf(command.ErrOrStderr(), "Reached the cluster %s. The site needs that proxy in its environment too.\n",
			output.Printable(j.dialRoute))
	}
}
