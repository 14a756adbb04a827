package southbound

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc"

	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

// ErrAuthUnavailable is wrapped by errors about credentials that cannot be validated yet. The node
// waits, since one before SLIM 3.6.1 would not come back after a refusal.
var ErrAuthUnavailable = errors.New("credentials cannot be verified yet")

// ErrLoginExpired is wrapped by a Login's error about an expired token.
var ErrLoginExpired = errors.New("the login has expired")

// Login authenticates the headers of a stream, before the node gets any response. It may block for some
// seconds. If its error wraps ErrAuthUnavailable, the node is not refused, and the Login is called
// again. An error due to the end of the context must wrap ErrAuthUnavailable too.
type Login func(ctx context.Context) error

// loginRetryInterval is how often a login that could not be validated is retried.
const loginRetryInterval = time.Second

// listenerService serves the nodes of one listener, with that listener's Login.
type listenerService struct {
	*Service
	login Login
}

// OpenControlChannel implements controllerpb.ControllerServiceServer.
func (l listenerService) OpenControlChannel(rpc rpcStream) error { return l.serveStream(rpc, l.login) }

// Register adds the service to a listener's gRPC server. Only nodes that login accepts are served; a
// nil login accepts all.
func (s *Service) Register(registrar grpc.ServiceRegistrar, login Login) {
	controllerpb.RegisterControllerServiceServer(registrar, listenerService{s, login})
}

// host returns the node's address without its port.
func (st *stream) host() string {
	if st.peer == nil {
		return ""
	}
	if host, _, err := net.SplitHostPort(st.peer.String()); err == nil {
		return host
	}
	return st.peer.String()
}

// awaitLogin blocks until the login accepts or refuses the node. If the replica drains, or the token
// has expired while the node waited, it returns no error and verified is false. The node must then be
// answered before its stream ends, so that it comes back.
func (st *stream) awaitLogin(login Login) (verified bool, err error) {
	if login == nil {
		return true, nil
	}
	ctx, cancel := st.contextUntilDrain()
	defer cancel()
	for waited := false; ; waited = true {
		err := login(ctx)
		if err == nil {
			return true, nil
		}
		if waited && errors.Is(err, ErrLoginExpired) {
			return false, nil
		}
		if !errors.Is(err, ErrAuthUnavailable) {
			if st.ctx.Err() != nil {
				return false, context.Cause(st.ctx)
			}
			err = fmt.Errorf("%w%.0w", err, errLogin)
			st.reportRefusal("registration refused", err)
			return false, err
		}
		if !waited && ctx.Err() == nil {
			cause := lockoutCause{isDelay: true, code: "login", reason: "its login is not accepted yet: " + err.Error()}
			st.reportLockout(cause, "node kept waiting until its login is accepted", "reason", err)
		}
		if !sleep.For(ctx, loginRetryInterval) {
			return false, context.Cause(st.ctx) // The cause is nil if only a drain has begun.
		}
	}
}
