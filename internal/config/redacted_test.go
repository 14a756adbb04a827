package config_test

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
)

func TestRedactedHoldsNoSecret(t *testing.T) {
	settings, err := config.Parse("file", []byte(`
northbound:
  - endpoint: "127.0.0.1:1001"
    tls: {source: {type: pem, cert: "public\n-----BEGIN EC PRIVATE KEY-----\nSESAME\n-----END EC PRIVATE KEY-----\n", key: SESAME}}
    auth: {type: basic, users: {ada: SESAME}}
  - {endpoint: "127.0.0.1:1002", tls: {insecure: true}, auth: {type: oidc, issuer_url: "https://id.example", audience: cp}}
topology: {registration_auth: {type: shared_secret, secrets: {berlin: SESAME-SESAME-SESAME-SESAME-SESAME}}}
tracing: {opentelemetry: {enabled: true, grpc: {endpoint: "https://collector:4317", headers: {api-key: SESAME}}}}
`))
	if err != nil {
		t.Fatal(err)
	}
	settings.EncryptionKeys = []config.Secret{"SESAME"}
	text, err := settings.Redacted()
	if err != nil || strings.Contains(string(text), "SESAME") {
		t.Fatalf("%v\n%s", err, text)
	}
	for _, want := range []string{"127.0.0.1:1001", "berlin", "id.example", "api-key", "200ms"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}
