package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/unicode15"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// redactedKey is the key id of a secret whose value was left out of a snapshot.
const redactedKey = "redacted"

// ErrSecretUnusable refuses a snapshot with a secret that the cluster cannot read: the
// nodes of its group could not register.
var ErrSecretUnusable = errors.New("snapshot has a secret that this cluster cannot use")

// Secret returns the registration secret of a group: the one set through the API,
// else the one that the file gave.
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

// countSecrets tells whether a file is safe to share, and which keys it needs.
func (t *tables) countSecrets() (counts []RecordCount) {
	at := map[string]int{}
	for secret := range t.Secrets() {
		kind := fmt.Sprintf("secrets with key %.32q", secret.KeyID)
		switch secret.KeyID {
		case "":
			kind = "plaintext secrets"
		case redactedKey:
			kind = "redacted secrets"
		}
		if _, ok := at[kind]; !ok {
			at[kind], counts = len(counts), append(counts, RecordCount{Kind: kind})
		}
		counts[at[kind]].Count++
	}
	return counts
}

// SecretKeys returns what a restore needs for the secrets of a snapshot: the id of the key of each group
// whose secret is encrypted, and the groups whose secrets are redacted.
func (s *Snapshot) SecretKeys() (keyOf map[string]string, redacted []string) {
	keyOf = map[string]string{}
	for secret := range s.tables.Secrets() {
		switch secret.KeyID {
		case "":
		case redactedKey:
			redacted = append(redacted, secret.Group)
		default:
			keyOf[secret.Group] = secret.KeyID
		}
	}
	return keyOf, redacted
}

// Proto returns the secret as commands carry it.
func (s *Secret) Proto() *slimcppb.GroupSecret {
	return &slimcppb.GroupSecret{Group: s.Group, Secret: s.Value, KeyId: s.KeyID, Old: s.Old}
}

// encryptSecrets replaces how secrets are stored. They keep their indexes, so that
// registrations under way stay valid.
func (a *applier) encryptSecrets(command *slimcppb.EncryptSecrets) Result {
	ofFile := map[string]*slimcppb.GroupSecret{}
	for _, change := range command.GetSecrets() {
		secret := change.GetSecret()
		stored, ok := a.secrets.get(&Secret{Group: secret.GetGroup()})
		switch {
		case secret.GetKeyId() == "":
		case change.GetOfFile() && change.GetIndex() == a.meta.FleetRevision:
			ofFile[secret.GetGroup()] = secret
		case !change.GetOfFile() && ok && change.GetIndex() == stored.Index:
			a.secrets.set(secretFromProto(secret, stored.Index))
		}
	}
	a.fleet = proto.CloneOf(a.fleet) // older views share it
	for i, secret := range a.fleet.GetSecrets() {
		if changed, ok := ofFile[secret.GetGroup()]; ok {
			a.fleet.Secrets[i] = changed
		}
	}
	return Result{}
}

// mapSecrets replaces every secret. It leaves alone what the tables share with others.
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

// Backup returns the snapshot as it leaves the cluster: without the membership keys and the
// invitations, which no restore needs.
func (s *Snapshot) Backup() *Snapshot {
	backup := *s
	backup.tables.membershipKeys, backup.tables.invitations = nil, nil
	return &backup
}

// Redacted returns a backup without the values of secrets, and without the hashes by which
// somebody could test a guess: those of tokens, sessions, requests and files.
func (s *Snapshot) Redacted() *Snapshot {
	redacted, empty := s.Backup(), newTables()
	t := &redacted.tables
	t.mapSecrets(func(secret *slimcppb.GroupSecret) *slimcppb.GroupSecret {
		return &slimcppb.GroupSecret{Group: secret.GetGroup(), KeyId: redactedKey}
	})
	t.tokens, t.requestOrder, t.replicas = empty.tokens, empty.requestOrder, empty.replicas
	t.nodes = empty.nodes
	for node := range s.tables.Nodes() {
		without := *node
		without.Sessions = slices.Clone(node.Sessions)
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

// importSecrets gives the secrets of a file the form in which the cluster stores them. A
// redacted one becomes the secret that its group has now.
func (t *tables) importSecrets(present *View, convert SecretImporter) (first error) {
	t.mapSecrets(func(secret *slimcppb.GroupSecret) *slimcppb.GroupSecret {
		var err error
		if secret.GetKeyId() == redactedKey {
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

// secretsTakenBack returns the groups whose present secret a file with imported secrets lacks, and
// those to which it gives back an old secret that was ended.
func (t *tables) secretsTakenBack(present *View, options RestoreOptions) (groups []string) {
	for _, group := range present.SecretGroups() {
		active, _ := present.Secret(group)
		if options.Secrets != nil { // Equal secrets look alike only under the same key.
			if converted, err := options.Secrets(present, active.Proto()); err == nil {
				active.Value = converted.GetSecret()
			}
		}
		saved, _ := t.Secret(group)
		until := saved.Old.GetUntilUnixNanos()
		oldIsValid := saved.Old != nil && (until == 0 || until > options.Now.UnixNano())
		if !bytes.Equal(active.Value, saved.Value) || oldIsValid && active.Old == nil {
			groups = append(groups, group)
		}
	}
	return groups
}

// SecretImporter returns a secret of a snapshot as a cluster has to store it, or says why
// the cluster cannot use it.
type SecretImporter func(present *View, secret *slimcppb.GroupSecret) (*slimcppb.GroupSecret, error)
