package northbound

import (
	"context"
	"sync/atomic"

	"github.com/slim-cp/slim-cp/internal/auth/caller"
)

// LiveAccess is the Access of a listener whose roles may be replaced while it serves. Any goroutine
// may use it.
type LiveAccess struct {
	current atomic.Pointer[accessVersion]
}

// accessVersion is an Access, with a channel that signals its replacement.
type accessVersion struct {
	Access
	replaced chan struct{} // closed when there is a newer version
}

// NewLiveAccess returns a LiveAccess whose initial policy is access.
func NewLiveAccess(access Access) *LiveAccess {
	l := &LiveAccess{}
	l.current.Store(&accessVersion{access, make(chan struct{})})
	return l
}

// Load returns the current Access.
func (l *LiveAccess) Load() Access { return l.current.Load().Access }

// Replace installs a new policy for all further calls, also on open connections. It ends the server
// streams whose callers lose the needed role. A change that was already received is finished, because
// its caller would take a refusal as proof that nothing has happened.
func (l *LiveAccess) Replace(access Access) {
	close(l.current.Swap(&accessVersion{access, make(chan struct{})}).replaced)
}

func (l *LiveAccess) callerOf(ctx context.Context) (caller.Caller, error) {
	return l.Load().callerOf(ctx)
}

// recheckOnReceive returns an interceptor for authorized calls, which refuses each message that arrives
// after its caller has lost the role. Otherwise a call could be opened before a revocation and
// completed after it.
func (l *LiveAccess) recheckOnReceive(s *Service) interceptor {
	return func(ctx context.Context, method string, receive requestReceiver, handle callHandler) error {
		return handle(ctx, func(request any) error {
			if err := receive(request); err != nil {
				return err
			}
			return s.reauthorize(ctx, l.Load(), method)
		})
	}
}

// endRevokedStreams returns an interceptor that ends a server stream as soon as its caller has lost the
// needed role.
func (l *LiveAccess) endRevokedStreams(s *Service) interceptor {
	return func(ctx context.Context, method string, receive requestReceiver, handle callHandler) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		revoked := make(chan error, 1)
		go func() {
			for ctx.Err() == nil {
				version := l.current.Load()
				if err := s.reauthorize(ctx, version.Access, method); err != nil {
					revoked <- err
					cancel()
				}
				select {
				case <-version.replaced:
				case <-ctx.Done():
				}
			}
		}()
		err := handle(ctx, receive)
		select {
		case err = <-revoked:
		default:
		}
		return err
	}
}

// reauthorize checks a running call against the policy access, with the identity that its caller proved
// when the call began.
func (s *Service) reauthorize(ctx context.Context, access Access, method string) error {
	c, _ := caller.FromContext(ctx)
	c.Role = access.roleOf(c)
	return s.checkRole(ctx, c, method, NeededRole(method))
}
