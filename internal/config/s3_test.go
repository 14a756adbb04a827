package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
)

func parseSnapshots(section string) (*config.Config, error) {
	return config.Parse("x.yaml", []byte(`cluster: {data_dir: d, endpoint: "127.0.0.1:1", insecure: true, snapshots: `+section+"}"))
}

func TestSettingsOfUploadsAreCheckedAndTheirKeyIsHidden(t *testing.T) {
	const key = "access_key_id: the-id, secret_access_key: the-secret"
	for section, want := range map[string]string{
		"{s3: {" + key + "}}":                                                          "s3.url: missing",
		"{s3: {url: 'https://backups', " + key + "}}":                                  "s3://BUCKET/PATH",
		"{s3: {url: 's3://backups/a/../b', " + key + "}}":                              "s3://BUCKET/PATH",
		"{s3: {url: 's3://backups', endpoint: s3.example.org, " + key + "}}":           "https://HOST[:PORT]",
		"{s3: {url: 's3://backups', endpiont: 'https://a.example', " + key + "}}":      "endpiont",
		"{s3: {url: 's3://backups', access_key_id: the-id}}":                           "secret_access_key: missing",
		"{s3: {url: 's3://the-id:the-secret@backups'}}":                                "s3://BUCKET/PATH",
		"{s3: {url: 's3://backups', endpoint: 'https://the-id:the-secret@a.example'}}": "https://HOST[:PORT]",
		"{s3: {url: 's3://backups'}}":                                                  "platform_identity: true",
		"{s3: {url: 's3://backups', platform_identity: true, " + key + "}}":            "not both",
		"{interval: 0s, s3: {url: 's3://backups', " + key + "}}":                       "would upload nothing",
	} {
		if _, err := parseSnapshots(section); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "the-") {
			t.Errorf("%s: got %v, want %q", section, err, want)
		}
	}
	parsed, err := parseSnapshots("{s3: {url: 's3://backups/a/b/', endpoint: 'http://[::1]:9000', " +
		"region: auto, addressing: host, " + key + "}}")
	if err != nil {
		t.Fatal(err)
	}
	want := config.S3{
		URL: "s3://backups/a/b/", Endpoint: "http://[::1]:9000", Region: "auto", Addressing: "host",
		AccessKeyID: "the-id", SecretAccessKey: "the-secret",
	}
	if shown, err := parsed.Redacted(); parsed.Cluster.Snapshots.S3 != want || err != nil || strings.Contains(string(shown), "the-") {
		t.Errorf("the settings are %s, %v", shown, err)
	}
}

func TestAnEndpointMustNotNameItsBucket(t *testing.T) {
	for settings, isSound := range map[config.S3]bool{
		{Endpoint: "https://s3.example.org"}: true, {Endpoint: "https://backups-2.example.org"}: true,
		{Endpoint: "https://Backups.example.org"}: false, {Endpoint: "https://backups.example.org", Addressing: "path"}: true,
		{Endpoint: "https://backups.s3.eu-west-1.amazonaws.com", Addressing: "path"}:  false,
		{Endpoint: "https://backups.fra1.digitaloceanspaces.com", Addressing: "path"}: false,
	} {
		if err := settings.CheckEndpoint("backups"); (err == nil) != isSound {
			t.Errorf("%s with the addressing %q: %v", settings.Endpoint, settings.Addressing, err)
		}
	}
}

func TestKMSKeyID(t *testing.T) {
	const section = "{s3: {url: 's3://backups', platform_identity: true, server_side_encryption: 'aws:kms', kms_key_id: %q}}"
	for id, valid := range map[string]bool{
		"alias/backups": true, strings.Repeat("a", 2048): true,
		"": false, "two words": false, strings.Repeat("a", 2049): false,
	} {
		if _, err := parseSnapshots(fmt.Sprintf(section, id)); (err == nil) != valid {
			t.Errorf("%.20q of %d bytes: %v", id, len(id), err)
		}
	}
}
