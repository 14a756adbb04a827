package login

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/auth/caller"
	"github.com/slim-cp/slim-cp/internal/auth/spire"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

var (
	// ErrRefused is wrapped by errors about credentials that this listener does not accept.
	ErrRefused = errors.New("login refused")
	// ErrLater is wrapped by errors about credentials that cannot be verified at the moment.
	ErrLater = errors.New("login is not possible now")
	// ErrHeldBack is wrapped together with ErrRefused if a node's token is refused, but the node should
	// be kept waiting instead of being rejected permanently. That is so if an earlier version of
	// slim-cp accepted such a token, or if the token will become valid later.
	ErrHeldBack = errors.New("held back")
	// ErrExpired is wrapped together with ErrRefused if a token has expired.
	ErrExpired = errors.New("the token expired")
)

// retryableRefusal returns an error that wraps ErrRefused and ErrHeldBack. Its message omits the text
// of ErrHeldBack.
func retryableRefusal(format string, args ...any) error {
	return fmt.Errorf("%w: %s%.0w", ErrRefused, fmt.Sprintf(format, args...), ErrHeldBack)
}

// noName is the placeholder name of a caller whose token has no subject.
const noName = "(no subject)"

// Login authenticates the callers of one listener. It is safe for concurrent use.
type Login struct {
	scheme string
	verify func(ctx context.Context, credentials string) (caller.Caller, error)
}

// SettingError is a fault in the value of a key of the configuration.
type SettingError struct {
	Key   string
	Cause error
}

func (e *SettingError) Error() string { return e.Key + ": " + e.Cause.Error() }
func (e *SettingError) Unwrap() error { return e.Cause }

// New returns the Login of a listener, or nil if the listener requires no authentication. It fails if a
// key or CA file cannot be read.
func New(key string, settings config.Auth, agents *spire.Agents, logger hclog.Logger) (*Login, error) {
	if _, err := transportFor(cmp.Or(settings.JWT.CAFile, settings.OIDC.CAFile)); input.IsSkippedBlock(err) {
		logger.Warn("a CA of the issuer is left out", "listener", key, "error", err)
	} else if err != nil {
		return nil, fmt.Errorf("%s.ca_file: %w", key, err)
	}
	switch settings.Type {
	case config.AuthBasic:
		return &Login{scheme: "Basic", verify: newPasswordVerifier(settings.Users).verify}, nil
	case config.AuthJWT:
		verifier, err := newJWT(key, settings.JWT, logger)
		return &Login{scheme: "Bearer", verify: verifier.verify}, err
	case config.AuthOIDC:
		return &Login{scheme: "Bearer", verify: newOIDC(key, settings.OIDC, logger).verify}, nil
	case config.AuthSPIRE:
		verifier, err := newSVIDVerifier(key, settings.SPIRE, agents)
		return &Login{scheme: "Bearer", verify: verifier.verify}, err
	}
	return nil, nil //nolint:nilnil // no authentication
}

// credentialsByScheme describes the credentials that each authorization scheme requires, for error messages.
var credentialsByScheme = map[string]string{"Basic": "a user name and a password", "Bearer": "a bearer token"}

// Caller authenticates a call by its authorization header, and returns the caller with its names,
// authentication method and claims. The caller must have a name. It may block for some seconds while
// keys are fetched.
func (l *Login) Caller(ctx context.Context) (caller.Caller, error) {
	c, err := l.Anybody(ctx)
	if err == nil && len(c.Names) == 0 {
		return caller.Caller{}, fmt.Errorf("%w: this listener needs a name: the token must have a subject of 1 to %d bytes", ErrRefused, caller.MaxNameBytes)
	}
	return c, err
}

// Anybody authenticates a call by its authorization header. Unlike Caller, it also accepts a token
// without a subject.
func (l *Login) Anybody(ctx context.Context) (caller.Caller, error) {
	headers := metadata.ValueFromIncomingContext(ctx, "authorization")
	scheme, credentials, _ := strings.Cut(cmp.Or(headers...), " ")
	if len(headers) != 1 || !strings.EqualFold(scheme, l.scheme) {
		return caller.Caller{}, fmt.Errorf("%w: this listener requires %s", ErrRefused, credentialsByScheme[l.scheme])
	}
	c, err := l.verify(ctx, strings.TrimSpace(credentials))
	if err == nil {
		c.Name = cmp.Or(c.Name, noName)
	}
	return c, err
}

// Status converts an error from Login.Caller into a gRPC status.
func Status(err error) error {
	switch {
	case errors.Is(err, ErrRefused):
		return status.Error(codes.Unauthenticated, err.Error())
	case errors.Is(err, ErrLater):
		return status.Error(codes.Unavailable, err.Error())
	}
	return status.FromContextError(err).Err()
}

// userAndPassword reads Basic credentials.
func userAndPassword(credentials string) (user, password string, err error) {
	text, err := base64.StdEncoding.DecodeString(credentials)
	if err != nil {
		return "", "", fmt.Errorf("%w: the credentials are not in base64", ErrRefused)
	}
	user, password, ok := strings.Cut(string(text), ":")
	if !ok {
		return "", "", fmt.Errorf("%w: the credentials are not USER:PASSWORD", ErrRefused)
	}
	return user, password, nil
}
