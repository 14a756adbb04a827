package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
)

func TestOnlyASupportedFleetConfigurationIsApplied(t *testing.T) {
	const withPolicy = "southbound: {endpoint: '127.0.0.1:1', tls: {insecure: true}, " +
		"auth: {type: oidc, issuer_url: 'https://issuer.test', audience: a, policy: {cel: 'true'}}}"
	for text, want := range map[string]string{
		"{}":                    "",
		"topology: {links: []}": "",
		"# Cut off.":            "is no fleet configuration",
		"kind: ConfigMap":       "is no fleet configuration",
		withPolicy:              "a policy for tokens is not served",
	} {
		_, err := config.LoadForApply(t.Context(), savedFile(t, text))
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}
