package server

import (
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
)

func TestOnlyAListenerWithPlainTLSRedeems(t *testing.T) {
	good := config.Listener{Key: "southbound", TLS: config.ServerTLS{Source: config.CertificateSource{Type: config.SourceFile}}}
	good.Auth.Type = config.AuthNone
	for want, change := range map[string]func(*config.Listener){
		"southbound has no TLS":                     func(l *config.Listener) { l.TLS.Insecure = true },
		"southbound has client_ca":                  func(l *config.Listener) { l.TLS.ClientCA.Type = config.SourceFile },
		"southbound has auth":                       func(l *config.Listener) { l.Auth.Type = config.AuthBasic },
		"southbound has its certificate from SPIRE": func(l *config.Listener) { l.TLS.Source.Type = config.SourceSPIRE },
	} {
		bad := good
		change(&bad)
		if got, beside := whyCannotRedeemInvitations(bad), whyCannotRedeemInvitations(bad, good); got != want || beside != "" {
			t.Errorf("want %q: got %q, and beside a good one %q", want, got, beside)
		}
	}
}
