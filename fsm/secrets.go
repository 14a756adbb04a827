package fsm

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/text/unicode15"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// redactedKeyID is the key id of a secret whose value was left out of a snapshot.
const redactedKeyID = "redacted"

// ErrSecretUnusable refuses a snapshot with a secret that the cluster cannot read: the
// nodes of its group could not register.
var ErrSecretUnusable = errors.New("snapshot has a secret that this cluster cannot use")

// Secret returns the registration secret of a group. A secret that was set through the API takes
// precedence over one in the fleet configuration, until that one changes.
func (t *tables) Secret(group string) (Secret, bool) {
	if secret, ok := t.secrets.get(&Secret{Group: group}); ok {
		return *secret, true
	}
	for _, secret := range t.fleet.GetSecrets() {
		if secret.GetGroup() == group {
			return *secretFromProto(secret, t.meta.FleetRevision), true
		}
	}
	return Secret{}, false
}

// Secrets yields every stored secret, and whether it is in the fleet configuration. A group
// may have one there and one that was set through the API.
func (t *tables) Secrets() iter.Seq2[Secret, bool] {
	return func(yield func(Secret, bool) bool) {
		for secret := range scan(t.secrets) {
			if !yield(*secret, false) {
				return
			}
		}
		for _, secret := range t.fleet.GetSecrets() {
			if !yield(*secretFromProto(secret, t.meta.FleetRevision), true) {
				return
			}
		}
	}
}

// SecretGroups returns the groups that have a registration secret, in order.
func (t *tables) SecretGroups() []string {
	var groups []string
	for secret := range t.Secrets() {
		groups = append(groups, secret.Group)
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// plaintextKind is the kind under which a snapshot counts the secrets that are not encrypted.
const plaintextKind = "plaintext secrets"

// hasPlaintext reports whether the secret or its old secret is not encrypted.
func (s *Secret) hasPlaintext() bool { return s.KeyID == "" || s.Old != nil && s.Old.GetKeyId() == "" }

// HasPlaintextSecret reports whether some secret is not encrypted.
func (t *tables) HasPlaintextSecret() bool {
	return SnapshotInfo{Secrets: t.countSecrets()}.HasPlaintextSecret()
}

// HasPlaintextSecret reports whether some secret of the snapshot is not encrypted.
func (i SnapshotInfo) HasPlaintextSecret() bool {
	return slices.ContainsFunc(i.Secrets, func(count RecordCount) bool { return count.Kind == plaintextKind })
}

// countSecrets counts the secrets by form of storage: plaintext, redacted, or the id of their key. That
// shows whether a snapshot is safe to share, and which keys it needs.
func (t *tables) countSecrets() (counts []RecordCount) {
	at := map[string]int{}
	for secret := range t.Secrets() {
		kind := fmt.Sprintf("secrets with key %.32q", secret.KeyID)
		switch {
		case secret.hasPlaintext():
			kind = plaintextKind
		case secret.KeyID == redactedKeyID:
			kind = "redacted secrets"
		}
		if _, ok := at[kind]; !ok {
			at[kind], counts = len(counts), append(counts, RecordCount{Kind: kind})
		}
		counts[at[kind]].Count++
	}
	return counts
}

// Proto returns the secret as commands carry it.
func (s *Secret) Proto() *slimcppb.GroupSecret {
	return &slimcppb.GroupSecret{Group: s.Group, Secret: s.Value, KeyId: s.KeyID, Digest: s.Digest, Old: s.Old}
}

// encryptSecrets replaces stored secrets by their newly encrypted form, or one with a digest. Each keeps the
// log index at which it was set, so that registrations in flight that were verified against it stay valid.
func (a *applier) encryptSecrets(command *slimcppb.EncryptSecrets) Result {
	ofFile := map[string]*slimcppb.GroupSecret{}
	for _, change := range command.GetSecrets() {
		secret := change.GetSecret()
		stored, ok := a.secrets.get(&Secret{Group: secret.GetGroup()})
		switch {
		case secret.GetKeyId() == "" && len(secret.GetDigest()) == 0:
		case change.GetOfFile() && change.GetIndex() == a.meta.FleetRevision:
			ofFile[secret.GetGroup()] = secret
		case !change.GetOfFile() && ok && change.GetIndex() == stored.Index:
			a.secrets.set(secretFromProto(secret, stored.Index))
			a.recordDroppedOld(stored.Proto(), secret)
		}
	}
	a.fleet = proto.CloneOf(a.fleet) // older views share the fleet configuration
	for i, secret := range a.fleet.GetSecrets() {
		if changed, ok := ofFile[secret.GetGroup()]; ok {
			a.fleet.Secrets[i] = changed
			a.recordDroppedOld(secret, changed)
		}
	}
	return Result{}
}

// recordDroppedOld remembers an old secret that was not encrypted again, since its key is lost.
func (a *applier) recordDroppedOld(before, after *slimcppb.GroupSecret) {
	if old := before.GetOld(); old != nil && after.GetOld() == nil {
		group := before.GetGroup()
		a.recordSecretChanges(secretChange{group: group, before: groupSecrets{ofCommand: old}, after: a.secretsOf(group)})
	}
}

// mapSecrets replaces every secret by the result of replace. It copies the table and the fleet
// configuration first, since views share them.
func (t *tables) mapSecrets(replace func(*slimcppb.GroupSecret) *slimcppb.GroupSecret) {
	before := t.secrets
	t.secrets, t.fleet = newTables().secrets, proto.CloneOf(t.fleet)
	for secret := range scan(before) {
		t.secrets.set(secretFromProto(replace(secret.Proto()), secret.Index))
	}
	for i, secret := range t.fleet.GetSecrets() {
		t.fleet.Secrets[i] = replace(secret)
	}
}

// Backup returns the snapshot as it is exported from the cluster: without the membership keys and the
// invitations, which no restore needs.
func (s *Snapshot) Backup() *Snapshot {
	backup := *s
	backup.tables.membershipKeys, backup.tables.invitations = nil, nil
	return &backup
}

// Redacted returns a backup without the values of secrets. It also omits every hash with which somebody
// could test a guessed secret: those of past secrets, tokens, sessions, requests and configuration files.
func (s *Snapshot) Redacted() *Snapshot {
	redacted, empty := s.Backup(), newTables()
	t := &redacted.tables
	t.mapSecrets(func(secret *slimcppb.GroupSecret) *slimcppb.GroupSecret {
		return &slimcppb.GroupSecret{Group: secret.GetGroup(), KeyId: redactedKeyID}
	})
	t.tokens, t.requestOrder, t.replicas = empty.tokens, empty.requestOrder, empty.replicas
	t.nodes, t.pastSecrets = empty.nodes, empty.pastSecrets
	for node := range s.tables.Nodes() {
		without := *node
		without.Sessions, without.LastSession.Credential = slices.Clone(node.Sessions), ""
		for i := range without.Sessions {
			without.Sessions[i].Credential = ""
		}
		t.nodes.set(&without)
	}
	for replica := range s.tables.Replicas() {
		without := *replica
		without.Fingerprint = nil
		t.replicas.set(&without)
	}
	return redacted
}

// importSecrets converts the secrets of a snapshot to the form in which this cluster stores them. A
// redacted secret is replaced by its group's current secret.
func (t *tables) importSecrets(present *View, convert SecretImporter) (first error) {
	t.mapSecrets(func(secret *slimcppb.GroupSecret) *slimcppb.GroupSecret {
		var err error
		if secret.GetKeyId() == redactedKeyID {
			if kept, ok := present.Secret(secret.GetGroup()); ok {
				return kept.Proto()
			}
			err = fmt.Errorf("the secret of group %s is redacted: give the group a secret, then restore again", unicode15.Quote(secret.GetGroup()))
		} else if convert != nil {
			secret, err = convert(present, secret)
		}
		if err != nil && first == nil {
			first = fmt.Errorf("%w: %w", ErrSecretUnusable, err)
		}
		return secret
	})
	return first
}

// SecretImporter converts a secret of a snapshot to the form in which the cluster stores it. It returns
// an error if the cluster cannot use the secret.
type SecretImporter func(present *View, secret *slimcppb.GroupSecret) (*slimcppb.GroupSecret, error)
