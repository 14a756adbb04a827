package redact

import (
	"encoding/json"
	"strings"
	"testing"
)

// plainLink is what a real node lists for a link without credentials.
const plainLink = `{"endpoint":"http://127.0.0.1:14602","origin":null,"server_name":null,"compression":null,"rate_limit":null,` +
	`"tls":{"source":{"type":"none"},"ca_source":{"type":"file","path":"/etc/slim/ca.pem"},"include_system_ca_certs_pool":true,` +
	`"tls_version":"tls1.3","reload_interval":null,"insecure":true,"insecure_skip_verify":false},` +
	`"keepalive":{"tcp_keepalive":"10s","http2_keepalive":"3s","timeout":"5s","keep_alive_while_idle":true},` +
	`"tcp_nodelay":true,"proxy":{"url":null,"tls":{"insecure":true},"username":null,"password":null,"headers":{}},` +
	`"connect_timeout":"0y","request_timeout":"0y","buffer_size":null,"headers":{},"auth":{"type":"none"},` +
	`"backoff":{"type":"exponential","base":100,"factor":1,"max_delay":"1s","max_attempts":18446744073709551615,"jitter":true},` +
	`"metadata":null,"link_id":"link-1","require_header_mac":true,"connection_type":"remote"}`

// configs has configurations, and what is passed on of each. A star stands for the mask.
var configs = []struct{ name, given, want string }{
	{"no credentials", plainLink, plainLink},
	{"none at all", "", ""},
	{
		"the form of a full state",
		`{"tls_required":true,"auth_method":{"spire":{"trust_domain":"a"}},"timeout":5,"backoff":2000}`,
		`{"tls_required":true,"auth_method":{"spire":{"trust_domain":"a"}},"timeout":5,"backoff":2000}`,
	},
	{
		"the switches of a JWT",
		`{"auth":{"type":"jwt","allow_any_issuer":true,"subject_binding":"warn"}}`,
		`{"auth":{"type":"jwt","allow_any_issuer":true,"subject_binding":"warn"}}`,
	},
	{"a password", `{"auth":{"type":"basic","username":"u","password":"x"}}`, `{"auth":{"type":"basic","username":*,"password":*}}`},
	{"a private key", `{"tls":{"source":{"type":"pem","cert":"x","key":"x"}}}`, `{"tls":{"source":{"type":"pem","cert":*,"key":*}}}`},
	{
		"a key that signs tokens",
		`{"auth":{"claims":{"audience":["a","b"],"custom_claims":{"subject":"x"}},"key":{"algorithm":"HS256","key":{"data":"x"}}}}`,
		`{"auth":{"claims":{"audience":["a","b"],"custom_claims":{"subject":*}},"key":{"algorithm":"HS256","key":{"data":*}}}}`,
	},
	{
		"logins in URLs",
		`{"endpoint":"wss://hub/?token=x","proxy":{"url":"http://u:x@proxy:3128"},"auth":{"issuer_url":"https://u:x@id/realm"}}`,
		`{"endpoint":"wss://hub/","proxy":{"url":"http://proxy:3128"},"auth":{"issuer_url":"https://id/realm"}}`,
	},
	{
		"logins in an origin and an issuer",
		`{"origin":"https://u:x@site","auth":{"claims":{"issuer":"https://u:x@id"}}}`,
		`{"origin":"https://site","auth":{"claims":{"issuer":"https://id"}}}`,
	},
	{
		"harmless keys in other places",
		`{"headers":{"endpoint":"x"},"metadata":{"tls":{"tls_version":"x"}},"tls.tls_version":"x","Link_ID":"x"}`,
		`{"headers":{"endpoint":*},"metadata":{"tls":{"tls_version":*}},"tls.tls_version":*,"Link_ID":*}`,
	},
	{"unknown keys of each type", `{"new":["x",1234,true,false,null,"",{"a":[1.5]},[]]}`, `{"new":[*,*,*,*,null,"",{"a":[*]},[]]}`},
	{"a harmless key that has become an object", `{"link_id":{"token":"x"},"auth":"x"}`, `{"link_id":{"token":*},"auth":*}`},
	{"a key twice", `{"auth":{"password":"x"},"auth":null}`, `{"auth":{"password":*},"auth":null}`},
	{"text behind the object", `{"link_id":"a"} password`, `{"link_id":"a"}`},
	{"cut short", `{"auth":{"password":"x`, `{}`},
	{"no JSON", `password: x`, `{}`},
	{"no object", `"x"`, `{}`},
	{"too deep", `{"a":` + strings.Repeat("[", 100) + strings.Repeat("]", 100) + `}`, `{}`},
	{"too long", `{"link_id":"` + strings.Repeat("x", maxConfigBytes) + `"}`, `{}`},
}

func TestConfig(t *testing.T) {
	for _, c := range configs {
		want := strings.ReplaceAll(c.want, "*", `"`+Mask+`"`)
		if got := Config(c.given); got != want {
			t.Errorf("%s:\n got %.2000s\nwant %s", c.name, got, want)
		}
	}
}

// A follower masks again what the leader has masked, which must change nothing.
func FuzzConfig(f *testing.F) {
	for _, c := range configs[:len(configs)-1] {
		f.Add(c.given)
	}
	f.Fuzz(func(t *testing.T, given string) {
		once := Config(given)
		if given != "" && !json.Valid([]byte(once)) {
			t.Errorf("%q is no JSON", once)
		}
		if twice := Config(once); twice != once && len(once) <= maxConfigBytes {
			t.Errorf("%q has become %q", once, twice)
		}
	})
}

func TestURL(t *testing.T) {
	for given, want := range map[string]string{
		"":                                 "",
		"hub:46357":                        "hub:46357",
		"https://[fe80::1%25eth0]:1/path":  "https://[fe80::1%25eth0]:1/path",
		"unix:///run/slim@1.sock":          "unix:///run/slim@1.sock",
		"site:secret@hub:46357":            "hub:46357",
		"https://secret@hub":               "https://hub",
		"http://site:p@ss %zz@[::1]:1":     "http://[::1]:1",
		"wss://hub/path?token=secret#more": "wss://hub/path",
		"http://site:se/cret@hub":          Mask,
		"http://site:se#cret@hub":          Mask,
		"wss://hub?user=a@b&token=secret":  Mask,
	} {
		if got := URL(given); got != want {
			t.Errorf("%q has become %q, want %q", given, got, want)
		}
	}
}

func TestText(t *testing.T) {
	for given, want := range map[string]string{
		"Connection failed: configuration error":                    "Connection failed: configuration error",
		"no local credentials configured for https://u:x@hub:1 yet": "no local credentials configured for https://hub:1 yet",
		`proxy "u:x@proxy:3128" refuses url=wss://hub/?token=x`:     `proxy "proxy:3128" refuses url=wss://hub/`,
		`invalid: ClientConfig { auth: Basic { password: "x" } }`:   "invalid: ClientConfig " + Mask,
		"cannot reach wss://hub/?token=x":                           "cannot reach wss://hub/",
		`cannot use {"password":"x`:                                 "cannot use " + Mask,
		"bad key: -----BEGIN PRIVATE KEY-----\nx\n":                 "bad key: " + Mask,
	} {
		if got := Text(given); got != want {
			t.Errorf("%q has become %q, want %q", given, got, want)
		}
	}
}
