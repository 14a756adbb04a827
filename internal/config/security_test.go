package config_test

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
)

// A file that asks for protection and would not get it is refused, without showing a key.
func TestProtectionIsNotLostByMistake(t *testing.T) {
	const listener = "southbound: {tls: {insecure: true}, endpoint: "
	for file, want := range map[string]string{
		"encryption:":                                     "encryption: no value",
		"encryption: {}":                                  "1 to 8 keys",
		"encryption: {keys: []}":                          "1 to 8 keys",
		"encryption: {keys: c2hvcnQ=}":                    "1 to 8 keys",
		"encryption: {keys: [c2hvcnQ=]}":                  "32 bytes in base64",
		"encryption: {key: c2hvcnQ=}":                     "did you mean keys",
		"encrytion: {keys: [c2hvcnQ=]}":                   "did you mean encryption",
		"audit: {changes_file: a, denials_file: a}":       "another file",
		"limits: {groups: 0}":                             "from 1",
		"limits: {sessions_per_node: 1}":                  "from 2",
		listener + `"127.0.0.1:1", proxy_protocol: true}`: "proxies: missing",
		listener + `"127.0.0.1:1", proxies: [lb]}`:        "CIDR",
		listener + `"unix:///s", proxies: ["::1"]}`:       "Unix socket",
	} {
		if _, err := config.Parse("x.yaml", []byte(file)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "c2hvcnQ") {
			t.Errorf("%s: %v", file, err)
		}
	}
}
