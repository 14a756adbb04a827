package config_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
)

// A warning often names the reason of an error: who mends the one wants to see both.
func TestWarningsStandBesideErrors(t *testing.T) {
	_, err := config.Parse("x.yaml", []byte("tracng: {}\nreconciler: {workers: x}\n"))
	var refused config.Errors
	if !errors.As(err, &refused) {
		t.Fatalf("got %v", err)
	}
	if errors, warnings := refused.Lines(), refused.Warnings(); len(errors) != 1 || len(warnings) != 1 ||
		!strings.Contains(warnings[0], "did you mean tracing?") || strings.Contains(err.Error(), "tracng") {
		t.Errorf("errors %q, warnings %q", errors, warnings)
	}
}

func TestUnknownKeysThatMeanAKnownOne(t *testing.T) {
	for key, want := range map[string]string{
		"reconcile": "reconciler", "TRACING": "tracing", "enforce-node-connection": "enforce_node_connection",
		"add": "", "cl": "", "x": "", "toposort": "", strings.Repeat("sessions", 100): "",
	} {
		c, err := config.Parse("x.yaml", []byte(key+": {}\n"))
		if err != nil {
			t.Errorf("%.20s: %v", key, err)
			continue
		}
		if _, meant, _ := strings.Cut(strings.Join(c.Warnings, "\n"), "did you mean "); strings.TrimSuffix(meant, "?") != want {
			t.Errorf("%.20s: %.200q, want %q", key, c.Warnings, want)
		}
	}
}

// Without these a file would start another control plane than it describes.
func TestMisspelledSectionsAreErrors(t *testing.T) {
	for key, want := range map[string]string{
		"northbuond": "northbound", "south_bound": "southbound", "Topology": "topology", "databse": "database", "clusters": "cluster",
		"sesions": "sessions", "SESSIONS": "sessions", "sessinos": "sessions", "admn": "admin", "limit": "limits",
	} {
		_, err := config.Parse("x.yaml", []byte(key+": {}\n"))
		if err == nil || !strings.Contains(err.Error(), "x.yaml:1: "+key+": unknown key") || !strings.HasSuffix(err.Error(), "did you mean "+want+"?") {
			t.Errorf("%s: %v", key, err)
		}
	}
}

func TestMisplacedProtections(t *testing.T) {
	const (
		basic = "{type: basic, username: a, password: b}"
		north = `northbound: {endpoint: "127.0.0.1:1", tls: {insecure: true}, `
		south = `southbound: {endpoint: "127.0.0.1:2", tls: {insecure: true}, `
		both  = "northbound.auth or southbound.auth"
	)
	for file, place := range map[string]string{ // An empty place means that the file is accepted.
		north + "Auth: " + basic + "}":                        "northbound.auth",
		south + "authentication: {type: spire}}":              "southbound.auth",
		north + "login: " + basic + "}":                       "northbound.auth",
		north + "username: a, password: b}":                   "northbound.auth",
		north + "keepalive: {auth: " + basic + "}}":           "northbound.auth",
		north + "auth: " + basic + ", role: {admin: {a: b}}}": "northbound.roles",
		north + "auth: {type: none, roles: {admin: {a: b}}}}": "northbound.roles",
		north + "client_ca: {type: file, path: a}}":           "northbound.tls.client_ca",
		south + "registration_auth: {type: spire}}":           "topology.registration_auth",
		"auth: " + basic:                                        both,
		"northbound.auth: " + basic:                             "northbound.auth",
		"security: {listeners: [{auth: " + basic + "}]}":        both,
		"topology: {auth: {type: spire}}":                       both,
		"registrationAuth: {type: shared_secret}":               "topology.registration_auth",
		"tls: {source: {type: file, cert: a, key: b}}":          "northbound.tls or southbound.tls",
		"labels: {role: cp, auth: later}":                       "",
		north + "auht: {type: spire}}":                          "northbound.auth",
		"auth: {type: none}":                                    "",
		"tls: {enabled: false}":                                 "",
		"services: {slim/0: {auth: {type: shared_secret}}}":     "",
		"users: &a " + basic + "\n" + north + "auth: *a}":       "",
		north + "auth: " + basic + ", old_auth: " + basic + "}": "",
	} {
		_, err := config.Parse("x.yaml", []byte(file))
		if (err == nil) != (place == "") || err != nil && !strings.HasSuffix(err.Error(), "it belongs at "+place) {
			t.Errorf("%s: %v, want %q", file, err, place)
		}
	}
}
