package fsm

import (
	"errors"
	"time"

	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// maxTokens is the most used tokens that the state keeps. Each is kept until it expires, which takes an
// hour at most.
const maxTokens = 200_000

// Errors that refuse a registration.
var (
	ErrNoSecret = errors.New("no registration secret is configured for the group")
	ErrReplayed = errors.New("registration token was used before")
	// ErrReauthenticate means that authentication was turned on, or the group's secret changed, after
	// the replica had verified the registration. The replica must verify it again against a state that
	// has the change, and propose it with the verified token (protocol A6).
	ErrReauthenticate = errors.New("registration was verified with outdated authentication settings")
)

// checkSecretAndToken makes those checks of a registration's credentials that depend on the order of
// the log: that the group still has its secret, and that a token opens only one session. It skips a
// stream that was admitted before and only registers again (protocol S5), unless a replica admitted it
// provisionally, before its registration was applied.
func (a *applier) checkSecretAndToken(name SessionName, command *slimcppb.RegisterNode) error {
	if a.fleet.GetRegistrationAuth() != SharedSecret ||
		command.GetResumed() && command.GetProvisionalEpoch() == 0 {
		return nil
	}
	secret, ok := a.Secret(command.GetGroup())
	if !ok || command.GetGroup() == "" {
		return ErrNoSecret
	}
	verifiedAtIndex := command.GetSecretIndex()
	if len(command.GetTokenHash()) == 0 || verifiedAtIndex != 0 && verifiedAtIndex != secret.Index {
		return ErrReauthenticate
	}
	a.expireTokens()
	token := usedToken{
		hash:    string(command.GetTokenHash()),
		session: name,
		expires: timeFromProto(command.GetTokenExpiresUnixNanos()),
	}
	if used, ok := a.tokens.get(token); ok && used.session != name {
		return ErrReplayed
	}
	a.setToken(token)
	return nil
}

func (a *applier) setToken(token usedToken) {
	a.tokens.set(token)
	a.tokenExpires.set(token)
}

func (a *applier) expireTokens() {
	var expired []usedToken
	excess := a.tokens.len() - maxTokens + 1
	for token := range scan(a.tokenExpires) {
		if len(expired) >= excess && token.expires.After(a.now()) {
			break
		}
		expired = append(expired, token)
	}
	for _, token := range expired {
		a.tokens.delete(token)
		a.tokenExpires.delete(token)
	}
}

// TokenUsed reports whether a token opened a session other than the given one.
func (t *tables) TokenUsed(hash string, session SessionName, now time.Time) bool {
	used, ok := t.tokens.get(usedToken{hash: hash})
	return ok && used.session != session && used.expires.After(now)
}
