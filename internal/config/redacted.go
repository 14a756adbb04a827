package config

import (
	"fmt"
	"regexp"

	"go.yaml.in/yaml/v3"
)

// privateKey matches a PEM private key that was pasted, along with a certificate, into a value that is
// not a Secret.
var privateKey = regexp.MustCompile(`(?s)-----BEGIN [A-Z ]*PRIVATE KEY-----.*?PRIVATE KEY-----`)

// Redacted returns the settings in effect, with defaults and without secrets. It is YAML
// for people, not a configuration file.
func (c *Config) Redacted() ([]byte, error) {
	text, err := yaml.Marshal(c) // a Secret is encoded as "(hidden)"
	if err != nil {
		return nil, fmt.Errorf("encode the configuration: %w", err)
	}
	return privateKey.ReplaceAll(text, []byte(hidden)), nil
}
