package keyring

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// others returns the other members, as they have described themselves.
func (k Keyring) others(view *fsm.View) []*fsm.Replica {
	return slices.DeleteFunc(slices.Collect(view.Replicas()), func(r *fsm.Replica) bool {
		return r.Removed || r.BootID == "" || k.replica != nil && r.ID == k.replica()
	})
}

// lacking returns a member that does not have a key, "" if all have it.
func (k Keyring) lacking(view *fsm.View, key key) string {
	for _, replica := range k.others(view) {
		if !slices.Contains(replica.EncryptionKeys, key.id) {
			return replica.ID
		}
	}
	return ""
}

// shared returns the first key that all members have. Without one it returns the first
// key, and false. There must be a key.
func (k Keyring) shared(view *fsm.View) (key, bool) {
	at := slices.IndexFunc(k.keys, func(key key) bool { return k.lacking(view, key) == "" })
	return k.keys[max(at, 0)], at >= 0
}

// Encrypt returns a secret as it is proposed. Once any member has a key, no secret is
// proposed in plaintext. The error is ErrNoKey or fsm.ErrInactiveSchema.
func (k Keyring) Encrypt(view *fsm.View, group string, value []byte) (*slimcppb.GroupSecret, error) {
	if len(k.keys) == 0 {
		for _, replica := range k.others(view) {
			if len(replica.EncryptionKeys) > 0 {
				return nil, fmt.Errorf("%w: %s encrypts secrets, but this replica has no encryption.keys", ErrNoKey, replica.ID)
			}
		}
		return &slimcppb.GroupSecret{Group: group, Secret: value}, nil
	}
	if view.ActiveSchema() < fsm.SecuritySchema {
		return nil, fmt.Errorf("%w: encryption.keys needs \"slim-cp cluster finalize-upgrade\"", fsm.ErrInactiveSchema)
	}
	key, ok := k.shared(view)
	if !ok { // that member would stop taking nodes
		return nil, fmt.Errorf("%w: %s does not have key %s yet", ErrNoKey, k.lacking(view, key), key.id)
	}
	return key.encrypt(group, value), nil
}

// Import is an fsm.SecretImporter.
func (k Keyring) Import(view *fsm.View, secret *slimcppb.GroupSecret) (*slimcppb.GroupSecret, error) {
	value, err := k.Decrypt(secret)
	if err != nil {
		return nil, err
	}
	imported, err := k.Encrypt(view, secret.GetGroup(), value)
	if err != nil {
		return nil, err
	}
	imported.UntilUnixNanos = secret.GetUntilUnixNanos()
	if old := secret.GetOld(); old != nil {
		// An old secret whose key is lost proves nothing, and must not keep the new one back.
		imported.Old, _ = k.Import(view, old)
	}
	return imported, nil
}

// EncryptFleet returns a fleet configuration as it is proposed. A secret that is active
// already keeps its stored form, so the result can be compared with the active one. One that
// is to be kept needs no key: it is that of the active configuration, or else the one that a
// command has set. As an old secret it is the one that the new one has replaced: after A, both
// [B, keep] and a second [B, keep] give B and A.
func (k Keyring) EncryptFleet(view *fsm.View, plain *slimcppb.FleetConfig) (*slimcppb.FleetConfig, error) {
	active := map[string]*slimcppb.GroupSecret{}
	for _, secret := range view.Fleet().GetSecrets() {
		active[secret.GetGroup()] = secret
	}
	fleet := proto.CloneOf(plain)
	for i, secret := range plain.GetSecrets() {
		stored := active[secret.GetGroup()]
		if secret.GetKeep() {
			set, ok := view.Secret(secret.GetGroup())
			if !ok {
				return nil, fmt.Errorf("%w: group %q has no secret to keep: write its secret in place of \"keep\"", fsm.ErrInvalid, secret.GetGroup())
			}
			stored = cmp.Or(stored, set.Proto())
		}
		next, err := k.storedForm(view, secret, stored)
		if err == nil && secret.GetOld() != nil {
			if bytes.Equal(next.GetSecret(), stored.GetSecret()) {
				stored = stored.GetOld()
			}
			next.Old, err = k.storedForm(view, secret.GetOld(), stored)
		}
		if err != nil {
			return nil, err
		}
		fleet.Secrets[i] = next
	}
	return fleet, nil
}

// storedForm returns one secret of a file as it is proposed, nil if there is none to keep.
func (k Keyring) storedForm(view *fsm.View, wanted, stored *slimcppb.GroupSecret) (*slimcppb.GroupSecret, error) {
	if value, err := k.Decrypt(stored); !wanted.GetKeep() && (stored == nil || err != nil || !hmac.Equal(value, wanted.GetSecret())) {
		return k.Encrypt(view, wanted.GetGroup(), wanted.GetSecret())
	}
	if stored == nil {
		return nil, nil
	}
	return &slimcppb.GroupSecret{Group: stored.GetGroup(), Secret: stored.GetSecret(), KeyId: stored.GetKeyId()}, nil
}

// encrypts reports whether a key encrypts a secret, and the old one too.
func (k key) encrypts(secret fsm.Secret) bool {
	return secret.KeyID == k.id && (secret.Old == nil || secret.Old.GetKeyId() == k.id)
}

// Check returns ErrNoKey if this replica lacks the key of a secret by which nodes register.
func (k Keyring) Check(view *fsm.View) error {
	if view.Fleet().GetRegistrationAuth() != fsm.SharedSecret {
		return nil
	}
	for secret := range view.Secrets() {
		if secret.KeyID == "" {
			continue
		}
		if _, err := k.keyOf(secret.Group, secret.KeyID); err != nil {
			return err
		}
	}
	return nil
}

// Lacks returns the id of a key that some secret needs and the keyring does not have, "" if there is none.
func (k Keyring) Lacks(view *fsm.View) string {
	ids := k.IDs()
	for secret := range view.Secrets() {
		if secret.KeyID != "" && !slices.Contains(ids, secret.KeyID) {
			return secret.KeyID
		}
	}
	return ""
}

// Note tells an operator what is left until the first key encrypts every secret, "" if
// nothing is.
func (k Keyring) Note(view *fsm.View) string {
	if err := k.Check(view); err != nil {
		return err.Error()
	}
	for _, replica := range k.others(view) {
		if ids := replica.EncryptionKeys; len(ids) > 0 && !slices.Contains(k.IDs(), ids[0]) {
			return fmt.Sprintf("encryption: pending until this replica has key %s, which %s lists first", ids[0], replica.ID)
		}
	}
	if len(k.keys) == 0 {
		return ""
	}
	if view.ActiveSchema() < fsm.SecuritySchema {
		return `encryption: pending until you run "slim-cp cluster finalize-upgrade"`
	}
	first := k.keys[0]
	if replica := k.lacking(view, first); replica != "" {
		return fmt.Sprintf("encryption: pending until %s has key %s too", replica, first.id)
	}
	for secret := range view.Secrets() {
		if !first.encrypts(secret) {
			return fmt.Sprintf("encryption: pending until the leader has encrypted all secrets with key %s; list it first on every replica", first.id)
		}
	}
	return ""
}

// rotationBytes of secrets end a command of Rotation.
const rotationBytes = 64 << 10

// Rotation returns a command that encrypts some secrets with the first key that all members
// have, nil if there is nothing to do.
func (k Keyring) Rotation(view *fsm.View) *slimcppb.Command {
	if len(k.keys) == 0 || view.ActiveSchema() < fsm.SecuritySchema {
		return nil
	}
	key, ok := k.shared(view)
	if !ok {
		return nil
	}
	change, size := &slimcppb.EncryptSecrets{}, 0
	for secret, ofFile := range view.Secrets() {
		if key.encrypts(secret) {
			continue
		}
		encrypted, err := k.Import(view, secret.Proto())
		if err != nil {
			continue // Check reports it
		}
		next := &slimcppb.EncryptedSecret{Secret: encrypted, Index: secret.Index, OfFile: ofFile}
		if size += proto.Size(next); size > rotationBytes && len(change.Secrets) > 0 {
			break
		}
		change.Secrets = append(change.Secrets, next)
	}
	if len(change.Secrets) == 0 {
		return nil
	}
	return &slimcppb.Command{
		Schema: fsm.SecuritySchema, Generation: view.Generation(), Payload: &slimcppb.Command_EncryptSecrets{EncryptSecrets: change},
	}
}
