package config_test

import (
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
)

func TestAdminEndpoint(t *testing.T) {
	const listeners = "northbound: {endpoint: \"127.0.0.2:20051\", tls: {insecure: true}}\n"
	default2 := config.Admin{Enabled: true, Endpoint: tcp("127.0.0.2:50054")}
	for yaml, want := range map[string]config.Admin{
		"{}":                           {Enabled: true, Endpoint: tcp("127.0.0.1:50054")},
		"admin:":                       {Enabled: true, Endpoint: tcp("127.0.0.1:50054")},
		listeners:                      default2,
		listeners + "admin: {}":        default2,
		"admin: {enabled: false}":      {Endpoint: tcp("127.0.0.1:50054")},
		"admin: {endpoint: :::20054}":  {},
		"admin: {enabled: 1}":          {},
		"admin: {endpoint: 0.0.0.0:8}": {Enabled: true, Endpoint: tcp("0.0.0.0:8"), Named: true},
		"northbound: {endpoint: 10.0.0.1:20051, tls: {insecure: true}}":                              {Enabled: true, Endpoint: tcp("127.0.0.1:50054")},
		"northbound: {endpoint: \"[::1]:20051\", tls: {insecure: true}}":                             {Enabled: true, Endpoint: tcp("127.0.0.1:50054")},
		"northbound: {endpoint: \"unix:///n\", tls: {insecure: true}}":                               {Enabled: true, Endpoint: tcp("127.0.0.1:50054")},
		"admin: {endpoint: \"unix:///run/admin\"}":                                                   {Enabled: true, Endpoint: config.Endpoint{Network: "unix", Address: "/run/admin"}, Named: true},
		"northbound: {endpoint: 127.0.0.1:9, tls: {insecure: true}}\nadmin: {endpoint: 127.0.0.1:9}": {},
	} {
		c, err := config.Parse("x.yaml", []byte(yaml))
		if (err != nil) != (want == config.Admin{}) {
			t.Errorf("%s: %v", yaml, err)
		} else if err == nil && c.Admin != want {
			t.Errorf("%s: got %+v, want %+v", yaml, c.Admin, want)
		}
	}
}

// A file that had the port before there was an admin listener goes on to work.
func TestAdminListenerGivesWayToOthers(t *testing.T) {
	for _, yaml := range []string{
		"northbound: {endpoint: 0.0.0.0:50054, tls: {insecure: true}}",
		"southbound: [{endpoint: 0.0.0.0:20052, tls: {insecure: true}}, {endpoint: 127.0.0.1:50054, tls: {insecure: true}}]",
		"cluster: {data_dir: /d, endpoint: 127.0.0.1:50054, insecure: true}",
	} {
		c, err := config.Parse("x.yaml", []byte(yaml))
		if err != nil {
			t.Errorf("%s: %v", yaml, err)
		} else if c.Admin.Enabled || len(c.Warnings) != 1 || !strings.Contains(c.Warnings[0], "admin.endpoint") {
			t.Errorf("%s: %+v, warnings %q", yaml, c.Admin, c.Warnings)
		}
	}
}
