package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/unicode15"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// SharedSecret is the kind of registration authentication that AddGroup serves.
	SharedSecret = "shared_secret"
	// MinSecretBytes is the shortest registration secret that nodes can use.
	MinSecretBytes = 32
)

// Errors of the commands by which operators change groups. Their texts reach them.
var (
	ErrNotSharedSecret = errors.New("registration does not use shared secrets")
	ErrShortSecret     = fmt.Errorf("secret is shorter than %d bytes", MinSecretBytes)
)

// membershipManaged says whether operators may change who may register.
// Upstream's calls may not beside a file's topology.
func (t *tables) membershipManaged(anyTopology bool) error {
	switch {
	case t.ConfigManaged() && (!anyTopology || !t.witnesses()):
		return ErrConfigManaged
	case t.fleet.GetRegistrationAuth() != SharedSecret:
		return ErrNotSharedSecret
	}
	return nil
}

// MaySetSecret returns ErrConfigManaged or ErrNotSharedSecret if AddGroup would. An encrypted
// secret that the API has set can always be replaced, because its key may be lost.
func (t *tables) MaySetSecret(group string) error {
	if stored, ok := t.secrets.get(&Secret{Group: group}); ok && stored.KeyID != "" {
		return nil
	}
	return t.membershipManaged(false)
}

func (a *applier) addGroup(command *slimcppb.AddGroup) Result {
	secret := secretFromProto(command.GetSecret(), a.index())
	if err := a.MaySetSecret(secret.Group); err != nil && a.membershipManaged(command.GetAnyTopology()) != nil {
		return Result{Err: err}
	}
	return a.setSecret(secret, time.Duration(command.GetKeepOldNanos()))
}

// setSecret gives a group a secret, and lets the one before live on for a while. Setting B twice
// after A keeps A both times, so the command can be repeated. But an A that has ended stays so.
func (a *applier) setSecret(secret *Secret, keepOld time.Duration) Result {
	if err := a.checkGroup(secret.Group); err != nil || secret.Group == "" {
		return Result{Err: fmt.Errorf("%w: group %s", ErrInvalid, unicode15.Quote(secret.Group))}
	}
	if secret.KeyID == "" && len(secret.Value) < MinSecretBytes {
		return Result{Err: ErrShortSecret}
	}
	secret.Old = nil
	if before, ok := a.Secret(secret.Group); ok && keepOld > 0 && a.witnesses() {
		old := before.Proto()
		if bytes.Equal(before.Value, secret.Value) {
			old = before.Old
		}
		if until := old.GetUntilUnixNanos(); old != nil && (until == 0 || until > a.stamped().UnixNano()) {
			secret.Old = &slimcppb.GroupSecret{
				Group: secret.Group, Secret: old.GetSecret(), KeyId: old.GetKeyId(), UntilUnixNanos: timeToProto(a.stamped().Add(keepOld)),
			}
		}
	}
	a.secrets.set(secret)
	a.secretGiven(secret.Group)
	return Result{}
}

// removeGroup drops a group's secret, whoever gave it, and evicts its nodes: they
// would not be let in again (protocol D5).
func (a *applier) removeGroup(command *slimcppb.RemoveGroup) Result {
	if err := a.membershipManaged(command.GetAnyTopology()); err != nil {
		return Result{Err: err}
	}
	group := command.GetGroup()
	if group == "" {
		return Result{Err: fmt.Errorf("%w: group is empty", ErrInvalid)} // nodes without a group are in none
	}
	if _, had := a.Secret(group); had {
		a.secretLost(group)
	}
	a.secrets.delete(&Secret{Group: group})
	a.dropFileSecret(group)
	a.revokeInvitations(group)
	a.expel(group, "")
	return Result{}
}

// RemovalDropsLimits reports whether RemoveGroup would also drop the configured limits. Apply
// must do that under schemas without limits, to agree with the replicas of those versions.
func (t *tables) RemovalDropsLimits(group string) bool {
	return t.meta.ActiveSchema < SecuritySchema && t.fleet.GetLimits() != nil &&
		slices.ContainsFunc(t.fleet.GetSecrets(), func(s *slimcppb.GroupSecret) bool { return s.GetGroup() == group })
}

func (a *applier) dropFileSecret(group string) {
	at := slices.IndexFunc(a.fleet.GetSecrets(), func(s *slimcppb.GroupSecret) bool { return s.GetGroup() == group })
	if at < 0 {
		return
	}
	a.fleet = proto.CloneOf(a.fleet) // older views share it
	a.fleet.Secrets = slices.Delete(a.fleet.GetSecrets(), at, at+1)
	if a.meta.ActiveSchema < SecuritySchema {
		a.fleet.Limits = nil // older versions drop the fields that they do not know
	}
}
