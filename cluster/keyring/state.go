package keyring

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/files/input"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// otherReplicas returns the records of the other replicas that have started and were not removed.
func (k Keyring) otherReplicas(view *fsm.View) []*fsm.Replica {
	return slices.DeleteFunc(slices.Collect(view.Replicas()), func(r *fsm.Replica) bool {
		return r.Removed || r.BootID == "" || k.replicaID != nil && r.ID == k.replicaID()
	})
}

// replicaLacking returns the id of another replica that does not have the key, or "" if all have it.
func (k Keyring) replicaLacking(view *fsm.View, key key) string {
	for _, replica := range k.otherReplicas(view) {
		if !slices.Contains(replica.EncryptionKeys, key.id) {
			return replica.ID
		}
	}
	return ""
}

// firstSharedKey returns the first key that all replicas have. If there is none, it returns the first
// key and false. The keyring must not be empty.
func (k Keyring) firstSharedKey(view *fsm.View) (key, bool) {
	at := slices.IndexFunc(k.keys, func(key key) bool { return k.replicaLacking(view, key) == "" })
	return k.keys[max(at, 0)], at >= 0
}

// CheckNewSecret returns ErrNoKey if a secret would be the first in plaintext, and so end the uploads of
// the state.
func (k Keyring) CheckNewSecret(view *fsm.View) error {
	if len(k.keys) == 0 && k.isUploading != nil && k.isUploading() && !view.HasPlaintextSecret() {
		return fmt.Errorf("%w: the replicas upload their state, and no upload may have a secret in plaintext: "+
			"set encryption.keys, and restart them (docs/security.md#secrets)", ErrNoKey)
	}
	return nil
}

// Encrypt returns a new secret in the form in which it is proposed to the log. Once any replica has a key,
// no secret is proposed in plaintext. The error is ErrNoKey.
func (k Keyring) Encrypt(view *fsm.View, group string, value []byte) (*slimcppb.GroupSecret, error) {
	if err := k.CheckNewSecret(view); err != nil {
		return nil, err
	}
	return k.toStoredForm(view, group, value)
}

func (k Keyring) toStoredForm(view *fsm.View, group string, value []byte) (*slimcppb.GroupSecret, error) {
	secret, err := k.encryptWithSharedKey(view, group, value)
	if err == nil && view.RemembersSecrets() {
		secret.Digest = digest(value)
	}
	return secret, err
}

// digest returns the hash by which the state recognises a secret that has ended (protocol A14). It depends
// on no key, so it outlasts them all. As a node's token does, it ignores what an editor may add.
func digest(value []byte) []byte {
	sum := sha256.Sum256([]byte("slim-cp digest " + input.BareSecret(value)))
	return sum[:fsm.SecretDigestBytes]
}

func (k Keyring) encryptWithSharedKey(view *fsm.View, group string, value []byte) (*slimcppb.GroupSecret, error) {
	if len(k.keys) == 0 {
		for _, replica := range k.otherReplicas(view) {
			if len(replica.EncryptionKeys) > 0 {
				return nil, fmt.Errorf("%w: %s encrypts secrets, but this replica has no encryption.keys", ErrNoKey, replica.ID)
			}
		}
		return &slimcppb.GroupSecret{Group: group, Secret: value}, nil
	}
	key, ok := k.firstSharedKey(view)
	if !ok { // a replica without the key would stop accepting nodes
		return nil, fmt.Errorf("%w: %s does not have key %s yet", ErrNoKey, k.replicaLacking(view, key), key.id)
	}
	return key.encrypt(group, value), nil
}

// Import decrypts a stored secret and its old secret, and encrypts them again as Encrypt does. It is an
// fsm.SecretImporter. Uploads do not count, since a restore must get its secrets back in any case.
func (k Keyring) Import(view *fsm.View, secret *slimcppb.GroupSecret) (*slimcppb.GroupSecret, error) {
	value, err := k.Decrypt(secret)
	if err != nil {
		return nil, err
	}
	imported, err := k.toStoredForm(view, secret.GetGroup(), value)
	if err != nil {
		return nil, err
	}
	imported.UntilUnixNanos = secret.GetUntilUnixNanos()
	if old := secret.GetOld(); old != nil {
		// The error is ignored: an old secret whose key is lost can verify no token, and must not block
		// the import of the new secret.
		imported.Old, _ = k.Import(view, old)
	}
	return imported, nil
}

// EncryptFleet returns a fleet configuration with its secrets in the form in which they are proposed. A
// secret that is already active keeps its stored form, so that the result can be compared with the
// active configuration. Besides ErrNoKey and fsm.ErrInvalid, the errors are those of CheckFileSecrets.
//
// A secret that is given as "keep" needs no key. It stands for the secret that the group has. In the place
// of the old secret, "keep" stands for the secret that the new one replaces: if A is active, [B, keep]
// gives B and A, also when it is applied twice.
func (k Keyring) EncryptFleet(view *fsm.View, plain *slimcppb.FleetConfig) (*slimcppb.FleetConfig, error) {
	active := map[string]*slimcppb.GroupSecret{}
	for _, secret := range view.Fleet().GetSecrets() {
		active[secret.GetGroup()] = secret
	}
	fleet, present := proto.CloneOf(plain), view.SecretsUnder(view.Fleet())
	for i, wanted := range plain.GetSecrets() {
		group := wanted.GetGroup()
		if wanted.GetKeep() && present[group] == nil {
			return nil, fmt.Errorf("%w: group %q has no secret to keep: write its secret in place of \"keep\"", fsm.ErrInvalid, group)
		}
		// An entry that can be read as the active one stays so, even if a command's secret hides it.
		entry, err := k.storedEntry(view, wanted, active[group])
		if err != nil || active[group] == nil || !fsm.SameEntry(entry, active[group]) {
			if entry, err = k.storedEntry(view, wanted, withoutExpiredOld(present[group], view.Clock())); err != nil {
				return nil, err
			}
		}
		fleet.Secrets[i] = entry
	}
	if err := view.CheckFileSecrets(fleet, view.Clock()); err != nil {
		return nil, err
	}
	return fleet, nil
}

func withoutExpiredOld(stored *slimcppb.GroupSecret, now time.Time) *slimcppb.GroupSecret {
	if stored.GetOld() != nil && !HasValidOld(stored, now) {
		stored = proto.CloneOf(stored)
		stored.Old = nil
	}
	return stored
}

// storedEntry returns a file's secret and its old secret in the form in which they are proposed. "keep"
// refers to stored, and the result is nil if there is nothing to keep.
func (k Keyring) storedEntry(view *fsm.View, wanted, stored *slimcppb.GroupSecret) (*slimcppb.GroupSecret, error) {
	entry, err := k.storedForm(view, wanted, stored)
	if err != nil || entry == nil || wanted.GetOld() == nil {
		return entry, err
	}
	if fsm.SameSecret(entry, stored) {
		stored = stored.GetOld()
	}
	entry.Old, err = k.storedForm(view, wanted.GetOld(), stored)
	return entry, err
}

// storedForm returns wanted, a secret from a configuration file, in the form in which it is proposed to
// the log. It reuses stored, the active secret, if the value is the same or wanted is "keep". It
// returns nil for "keep" if there is no stored secret.
func (k Keyring) storedForm(view *fsm.View, wanted, stored *slimcppb.GroupSecret) (*slimcppb.GroupSecret, error) {
	if value, err := k.Decrypt(stored); !wanted.GetKeep() && (stored == nil || err != nil || !hmac.Equal(value, wanted.GetSecret())) {
		return k.Encrypt(view, wanted.GetGroup(), wanted.GetSecret())
	}
	if stored == nil {
		return nil, nil
	}
	return &slimcppb.GroupSecret{
		Group: stored.GetGroup(), Secret: stored.GetSecret(), KeyId: stored.GetKeyId(), Digest: stored.GetDigest(),
	}, nil
}

// hasEncrypted reports whether a secret, and its old secret if any, is encrypted with this key.
func (k key) hasEncrypted(secret fsm.Secret) bool {
	return secret.KeyID == k.id && (secret.Old == nil || secret.Old.GetKeyId() == k.id)
}

func lacksDigest(secret fsm.Secret) bool {
	return len(secret.Digest) == 0 || secret.Old != nil && len(secret.Old.GetDigest()) == 0
}

// Check returns ErrNoKey if this replica lacks the key of a secret that nodes register with.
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

// Lacks returns the id of a key that some secret needs and the keyring does not have, or "" if there is none.
func (k Keyring) Lacks(view *fsm.View) string {
	ids := k.IDs()
	for secret := range view.Secrets() {
		if secret.KeyID != "" && !slices.Contains(ids, secret.KeyID) {
			return secret.KeyID
		}
	}
	return ""
}

// Note returns a message for operators about what remains to be done until the first key encrypts every
// secret, or "" if nothing does.
func (k Keyring) Note(view *fsm.View) string {
	if err := k.Check(view); err != nil {
		return err.Error()
	}
	for _, replica := range k.otherReplicas(view) {
		if ids := replica.EncryptionKeys; len(ids) > 0 && !slices.Contains(k.IDs(), ids[0]) {
			return fmt.Sprintf("encryption: pending until this replica has key %s, which %s lists first", ids[0], replica.ID)
		}
	}
	if len(k.keys) == 0 {
		return ""
	}
	first := k.keys[0]
	if replica := k.replicaLacking(view, first); replica != "" {
		return fmt.Sprintf("encryption: pending until %s has key %s too", replica, first.id)
	}
	for secret := range view.Secrets() {
		if !first.hasEncrypted(secret) {
			return fmt.Sprintf("encryption: pending until the leader has encrypted all secrets with key %s; list it first on every replica", first.id)
		}
	}
	return ""
}

// maxRotationBytes is the most bytes of secrets that Rotation puts into one command, unless a single
// secret is larger.
const maxRotationBytes = 64 << 10

// Rotation returns a command that re-encrypts the next batch of secrets with the first key that all
// replicas have, or nil if there is nothing to do. It also adds the digests that secrets from an older
// schema lack.
func (k Keyring) Rotation(view *fsm.View) *slimcppb.Command {
	var key key // Without keys, its empty id stands for plaintext.
	if len(k.keys) > 0 {
		var isShared bool
		if key, isShared = k.firstSharedKey(view); !isShared {
			return nil
		}
	}
	change, size := &slimcppb.EncryptSecrets{}, 0
	for secret, ofFile := range view.Secrets() {
		if needsDigest := view.RemembersSecrets() && lacksDigest(secret); key.hasEncrypted(secret) && !needsDigest {
			continue
		}
		encrypted, err := k.Import(view, secret.Proto())
		if err != nil {
			continue // Check reports the missing key
		}
		next := &slimcppb.EncryptedSecret{Secret: encrypted, Index: secret.Index, OfFile: ofFile}
		if size += proto.Size(next); size > maxRotationBytes && len(change.Secrets) > 0 {
			break
		}
		change.Secrets = append(change.Secrets, next)
	}
	if len(change.Secrets) == 0 {
		return nil
	}
	return &slimcppb.Command{
		Generation: view.Generation(), Payload: &slimcppb.Command_EncryptSecrets{EncryptSecrets: change},
	}
}
