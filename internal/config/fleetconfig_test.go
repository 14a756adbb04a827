package config

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
)

// TestFromSettingsIsTheSameEachTime: replicas compare documents.
func TestFromSettingsIsTheSameEachTime(t *testing.T) {
	settings := Default()
	settings.RegistrationAuth.Type = RegistrationSharedSecret
	settings.RegistrationAuth.Secrets = map[string]Secret{}
	for group := range strings.FieldsSeq("m a z b y c x d") {
		settings.RegistrationAuth.Secrets[group] = Secret("secret of " + group)
	}
	want := settings.Fleet()
	if want.GetRegistrationAuth() != "shared_secret" || len(want.GetSecrets()) != 8 || string(want.GetSecrets()[0].GetSecret()) != "secret of a" {
		t.Errorf("converted to %v", want)
	}
	for range 10 {
		if got := settings.Fleet(); !proto.Equal(got, want) {
			t.Fatalf("converted to\n%v\nand\n%v", want, got)
		}
	}
}

func TestWhatIsTurnedOffForLinksReachesTheFleet(t *testing.T) {
	for _, off := range []EnforceNodeConnection{{NoKeepalive: true}, {NoTestDials: true}} {
		settings := Default()
		settings.EnforceNodeConnection = off
		got := settings.Fleet().GetEnforcedConnection()
		if got.GetNoKeepalive() != off.NoKeepalive || got.GetNoTestDials() != off.NoTestDials {
			t.Errorf("%+v is converted to %v", off, got)
		}
	}
}
