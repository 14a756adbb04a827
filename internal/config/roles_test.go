package config_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
)

func TestRoles(t *testing.T) {
	const listener = "northbound: {endpoint: '127.0.0.1:1', tls: {insecure: true}, "
	const basic = "auth: {type: basic, username: ada, password: a}, "
	const oidc = "auth: {type: oidc, issuer_url: 'https://login.example', audience: a}, "
	for _, c := range []struct{ yaml, problem string }{
		{listener + basic + "roles: {admin: {names: [ada]}, reader: {names: ['*']}}}", ""},
		{listener + oidc + "roles: {admin: {names: [ada], claims: {groups: [ops]}}}}", ""},
		{listener + basic + "roles: {admin: {claims: {groups: [ops]}}}}", "northbound.roles.admin.claims: users have no claims"},
		{listener + basic + "roles: {admin: {names: [aad]}}}", `northbound.roles.admin.names: "aad" is no user`},
		{listener + "allow_anonymous_admin: true}", ""},
		{"northbound: {endpoint: 'unix:///s', tls: {insecure: true}, roles: {admin: {names: [local user]}}}", ""},
		{listener + "roles: {admin: {names: [ada]}}}", "northbound.roles: callers prove nothing"},
		{"northbound: {endpoint: '127.0.0.1:1', tls: {insecure: true, client_ca: {type: file, path: /ca}}, roles: {admin: {names: [ada]}}}", "northbound.roles: callers prove nothing"},
		{listener + basic + "roles: {root: {names: [ada]}}}", "northbound.roles.root: unknown key"},
		{listener + basic + "roles: {admin: {name: [ada]}}}", "northbound.roles.admin.name: unknown key"},
		{listener + basic + "roles: {admin: {names: []}}}", "northbound.roles.admin: nobody has this role"},
		{listener + basic + "roles: {}}", "northbound.roles: no roles"},
		{listener + basic + "roles: {admin: {names: ['']}}}", "northbound.roles.admin.names[0]: "},
		{listener + basic + "roles: {admin: {names: [ada]}}, allow_anonymous_admin: true}", "northbound.allow_anonymous_admin: "},
		{listener + basic + "allow_anonymous_admin: true}", "northbound.allow_anonymous_admin: there are no anonymous callers"},
	} {
		settings, err := config.Parse("x.yaml", []byte(c.yaml))
		if (err == nil) != (c.problem == "") || err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%s: %v", c.yaml, err)
		}
		if err == nil && len(settings.Warnings) > 0 {
			t.Errorf("%s: %v", c.yaml, settings.Warnings)
		}
	}
	settings, err := config.Parse("x.yaml", []byte(listener+oidc+"roles: {admin: {names: [ada], claims: {groups: [ops, 'a b']}}}}"))
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]config.Role{"admin": {Names: []string{"ada"}, Claims: map[string][]string{"groups": {"ops", "a b"}}}}
	if got := settings.Northbound[0].Roles; !reflect.DeepEqual(got, want) {
		t.Errorf("%+v", got)
	}
}

func TestUsersOfAListener(t *testing.T) {
	const listener = "northbound: {endpoint: '127.0.0.1:1', tls: {insecure: true}, auth: {type: basic, "
	const hash = "$2a$04$8zKrZ0FhnSPpZ1XFD0KpAehQHvkJmSyXUfBbXzjmzgHCfCDxWJGnW"
	for _, c := range []struct{ yaml, problem string }{
		{"username: ada, password: a}}", ""},
		{"users: {ada: a, joe: [old, '" + hash + "']}}}", ""},
		{"username: ada, password: a, users: {joe: j}}}", ""},
		{"username: ada}}", "password: missing"},
		{"users: {}}}", "no users"},
		{"username: ada, password: a, users: {ada: b}}}", "this user is also one of users"},
		{"users: {ada: [a, b, c]}}}", "3 passwords"},
		{"users: {ada: []}}}", "0 passwords"},
		{"users: {ada: ''}}}", "users.ada"},
		{"users: {'a:b': a}}}", "no user can have this name"},
		{"users: {ada: '$2a$20$8zKrZ0FhnSPpZ1XFD0KpAehQHvkJmSyXUfBbXzjmzgHCfCDxWJGnW'}}}", "a cost of at most 14"},
		{"users: {ada: '$2a$04$short'}}}", "a whole bcrypt hash"},
	} {
		_, err := config.Parse("x.yaml", []byte(listener+c.yaml))
		if (err == nil) != (c.problem == "") || err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%s: %v", c.yaml, err)
		}
	}
}
