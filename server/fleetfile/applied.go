package fleetfile

import (
	"bytes"
	"slices"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/fleetdoc"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// completed returns what a file stands for. Where "topology apply" has made the active
// document, a file without a topology has no opinion on the sections that it leaves at their
// defaults: it neither differs in them nor resets them. Any other file is the whole document.
func (p *Publisher) completed(view *fsm.View, file *slimcppb.FleetConfig) *slimcppb.FleetConfig {
	if fsm.FileTopology(file) || view.FleetRevision() == 0 || p.fromFile(view, file) {
		return file
	}
	whole, own := fleetdoc.WithMarkers(view.Fleet()), file.ProtoReflect()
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

// logKept names the sections in which a changed file is not followed. If it changes nothing else,
// its author has probably meant to reset one of them.
func (p *Publisher) logKept(sections []string, changes bool) {
	if len(sections) == 0 {
		return
	}
	level := hclog.Warn
	if changes {
		level = hclog.Info
	}
	p.logger.Log(level, "sections that the changed file leaves at their defaults stay as they are: reset them with slim-cp topology apply", "sections", sections)
}

// fromFile reports whether the active document is one that some replica's file has presented.
// Its secrets may be spelled as in the given file: "keep", or with a group that was removed since.
func (p *Publisher) fromFile(view *fsm.View, file *slimcppb.FleetConfig) bool {
	plain := proto.CloneOf(view.Fleet())
	for _, secret := range plain.GetSecrets() {
		// Without the key no fingerprint matches, and so nothing is reset.
		for ; secret != nil; secret = secret.GetOld() {
			secret.Secret, _ = p.keys.Decrypt(secret)
			secret.KeyId = ""
		}
	}
	active := [][]byte{fingerprint(plain)}
	if plain.Secrets = file.GetSecrets(); len(plain.Secrets) > 0 {
		active = append(active, fingerprint(plain))
	}
	for replica := range view.Replicas() {
		if !replica.Removed && slices.ContainsFunc(active, func(sum []byte) bool { return bytes.Equal(replica.Fingerprint, sum) }) {
			return true
		}
	}
	return false
}
