package fleetfile

import (
	"bytes"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/fleetdoc"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// completed returns what a file stands for. Where "topology apply" has made the active
// document, a file without a topology has no opinion on the sections that it leaves at their
// defaults: it neither differs in them nor resets them. Any other file is the whole document.
func (p *Publisher) completed(view *fsm.View, file *slimcppb.FleetConfig) *slimcppb.FleetConfig {
	if fsm.FileTopology(file) || view.FleetRevision() == 0 || p.fromFile(view) {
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

// fromFile reports whether the active document is one that some replica's file has presented.
func (p *Publisher) fromFile(view *fsm.View) bool {
	plain := proto.CloneOf(view.Fleet())
	for _, secret := range plain.GetSecrets() {
		// Without the key no fingerprint matches, and so nothing is reset.
		secret.Secret, _ = p.keys.Decrypt(secret)
		secret.KeyId = ""
	}
	active := fingerprint(plain)
	for replica := range view.Replicas() {
		if !replica.Removed && bytes.Equal(replica.Fingerprint, active) {
			return true
		}
	}
	return false
}
