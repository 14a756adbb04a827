package config

import (
	"net/url"
	"testing"
)

func TestAnIssuerWithoutTLSMustBeOnThisMachine(t *testing.T) {
	for host, want := range map[string]bool{
		"localhost:8080": true, "LocalHost": true, "127.0.0.1:8080": true, "[::1]": true,
		"localhost.example.org": false, "192.0.2.1": false,
	} {
		if got := SafeForKeys(&url.URL{Scheme: "http", Host: host}); got != want {
			t.Errorf("http://%s is accepted: %t", host, got)
		}
	}
}
