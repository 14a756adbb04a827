package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
)

func TestCollectorEndpoint(t *testing.T) {
	for grpc, want := range map[string]string{
		`null`:                      "localhost:4317 plaintext=true",
		`{endpoint: "http://c:1/"}`: "c:1 plaintext=true",
		`{endpoint: "c:1"}`:         "c:1 plaintext=false",
		`{endpoint: "c:1", tls: {insecure: true}}`:         "c:1 plaintext=true",
		`{endpoint: "https://c:1", tls: {insecure: true}}`: "c:1 plaintext=false",
		`{endpoint: "https://c"}`:                          "c:443 plaintext=false",
		`{tls: {ca_source: {type: file, path: ca.pem}}}`:   "certificates for a plaintext endpoint",
		`{endpoint: "c:1", tls: {source: {type: spire}}}`:  "SPIRE is not supported",
		`{headers: [a]}`: "a map",
	} {
		settings, err := config.Parse("file", []byte("tracing: {opentelemetry: {enabled: true, grpc: "+grpc+"}}"))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%s plaintext=%v", settings.Tracing.OpenTelemetry.Address, settings.Tracing.OpenTelemetry.Insecure)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", grpc, got, want)
		}
	}
}
