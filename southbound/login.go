package southbound

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"google.golang.org/grpc"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/retry"
)

// ErrAuthUnavailable is wrapped by errors about credentials that cannot be judged yet. The node
// waits: it would not come back after a refusal.
var ErrAuthUnavailable = errors.New("credentials cannot be judged yet")

// ErrLoginExpired is wrapped by errors of a Login about a token whose time is over.
var ErrLoginExpired = errors.New("the login has expired")

// Login judges the headers of a stream, before the node gets any. It may block for some
// seconds. An error that wraps ErrAuthUnavailable is no refusal: the login is asked again. An error
// due to the end of the context has to wrap it, too.
type Login func(ctx context.Context) error

// loginPause is how often a login that could not be judged is tried again.
const loginPause = time.Second

// listener serves the nodes of one listener.
type listener struct {
	*Service
	login Login
}

// OpenControlChannel implements controllerpb.ControllerServiceServer.
func (l listener) OpenControlChannel(rpc rpcStream) error { return l.open(rpc, l.login) }

// Register adds the service for a listener. With a login only nodes that it accepts are
// served; nil: all are.
func (s *Service) Register(registrar grpc.ServiceRegistrar, login Login) {
	controllerpb.RegisterControllerServiceServer(registrar, listener{s, login})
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

// awaitLogin returns nil when the login accepts the node. It lets a node through that was not
// judged if the replica drains, or if the token expired while the node waited. Judged is false
// then: the node must be answered before its stream ends, so that it comes back.
func (st *stream) awaitLogin(login Login) (judged bool, err error) {
	if login == nil {
		return true, nil
	}
	ctx, cancel := st.untilDrain()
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
			err = fmt.Errorf("%w: %s%.0w", errLogin, strings.TrimPrefix(err.Error(), errLogin.Error()+": "), err)
			// By address: a flood of others must not leave this one out of the log.
			st.log.Warn("node refused: it does not come back before it is restarted", "address", st.host(), "reason", err)
			st.countRefusal(err)
			return false, err
		}
		if !waited && ctx.Err() == nil {
			st.log.Warn("node kept waiting until its login is accepted", "address", st.host(), "reason", err)
			st.lockedOut(true, "login", "its login is not accepted yet: "+err.Error())
		}
		if !retry.Pause(ctx, loginPause) {
			return false, context.Cause(st.ctx) // It is nil if only a drain has begun.
		}
	}
}
