package northbound

import (
	"context"
	"sync/atomic"

	"github.com/slim-cp/slim-cp/caller"
)

// LiveAccess is the Access of a listener whose roles may be replaced while it serves. Any goroutine
// may use it.
type LiveAccess struct {
	current atomic.Pointer[accessVersion]
}

// accessVersion is an Access from one replacement to the next.
type accessVersion struct {
	Access
	replaced chan struct{} // It is closed when there is a newer version.
}

// NewLiveAccess returns a LiveAccess that begins as an Access.
func NewLiveAccess(access Access) *LiveAccess {
	l := &LiveAccess{}
	l.current.Store(&accessVersion{access, make(chan struct{})})
	return l
}

// Load returns the Access that holds now.
func (l *LiveAccess) Load() Access { return l.current.Load().Access }

// Replace has another Access judge all further calls, also those of open connections. It ends the
// streams of answers whose callers lose the role for them. A change that was received is finished,
// because its caller would take a refusal for proof that nothing has happened.
func (l *LiveAccess) Replace(access Access) {
	close(l.current.Swap(&accessVersion{access, make(chan struct{})}).replaced)
}

func (l *LiveAccess) callerOf(ctx context.Context) (caller.Caller, error) {
	return l.Load().callerOf(ctx)
}

// recheck returns an interceptor for calls that were let in, which refuses each message that arrives
// after its caller has lost the role. Otherwise a call could be opened now and completed later.
func (l *LiveAccess) recheck(s *Service) interceptor {
	return func(ctx context.Context, method string, receive receiver, handle handler) error {
		return handle(ctx, func(request any) error {
			if err := receive(request); err != nil {
				return err
			}
			return s.stillPermitted(ctx, l.Load(), method)
		})
	}
}

// endRevoked returns an interceptor for streams of answers, which ends one as soon as its caller has
// lost the role.
func (l *LiveAccess) endRevoked(s *Service) interceptor {
	return func(ctx context.Context, method string, receive receiver, handle handler) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		revoked := make(chan error, 1)
		go func() {
			for ctx.Err() == nil {
				version := l.current.Load()
				if err := s.stillPermitted(ctx, version.Access, method); err != nil {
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

// stillPermitted judges a call again by what its caller proved at the beginning.
func (s *Service) stillPermitted(ctx context.Context, access Access, method string) error {
	c, _ := caller.FromContext(ctx)
	c.Role = access.roleOf(c)
	return s.permit(ctx, c, method, NeededRole(method))
}
