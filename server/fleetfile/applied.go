package fleetfile

import (
	"bytes"
	"slices"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/fleetdoc"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// effectiveConfig returns the whole fleet configuration that a file stands for. Usually that is the
// file's own content. But if "topology apply" made the active configuration and the file has no
// topology, each section that the file leaves at its default is taken from the active configuration. So
// the file neither resets such a section, nor counts as differing in it.
func (p *Publisher) effectiveConfig(view *fsm.View, file *slimcppb.FleetConfig) *slimcppb.FleetConfig {
	if fsm.FileTopology(file) || view.FleetRevision() == 0 || p.activeCameFromFile(view, file) {
		return file
	}
	whole, own := fleetdoc.WithSecretsMasked(view.Fleet()), file.ProtoReflect()
	defaults := fleetdoc.Defaults().ProtoReflect()
	for i, fields := 0, own.Descriptor().Fields(); i < fields.Len(); i++ {
		if field := fields.Get(i); own.Has(field) && !own.Get(field).Equal(defaults.Get(field)) {
			whole.ProtoReflect().Set(field, own.Get(field))
		}
	}
	if whole.GetRegistrationAuth() != fsm.SharedSecret {
		whole.Secrets = nil
	}
	return whole
}

// logKeptSections logs the sections that keep their active values although a changed file leaves them
// at their defaults. It warns if the file changes nothing else, since its author then probably meant to
// reset one of them.
func (p *Publisher) logKeptSections(sections []string, changes bool) {
	if len(sections) == 0 {
		return
	}
	level := hclog.Warn
	if changes {
		level = hclog.Info
	}
	p.logger.Log(level, "sections that the changed file leaves at their defaults stay as they are: reset them with slim-cp topology apply", "sections", sections)
}

// activeCameFromFile reports whether the active configuration was submitted from some replica's file,
// by comparing its hash with those of the submitted files. It hashes the configuration twice: with its
// decrypted secrets, and with the secrets as the given file has them, which may be "keep", or include a
// group that was removed since.
func (p *Publisher) activeCameFromFile(view *fsm.View, file *slimcppb.FleetConfig) bool {
	plain := proto.CloneOf(view.Fleet())
	for _, secret := range plain.GetSecrets() {
		// Ignore a failed decryption: no file's hash matches then, and so no section is reset.
		for ; secret != nil; secret = secret.GetOld() {
			secret.Secret, _ = p.keys.Decrypt(secret)
			secret.KeyId, secret.Digest = "", nil
		}
	}
	active := [][]byte{configFingerprint(plain)}
	if plain.Secrets = file.GetSecrets(); len(plain.Secrets) > 0 {
		active = append(active, configFingerprint(plain))
	}
	for replica := range view.Replicas() {
		if !replica.Removed && slices.ContainsFunc(active, func(sum []byte) bool { return bytes.Equal(replica.Fingerprint, sum) }) {
			return true
		}
	}
	return false
}
