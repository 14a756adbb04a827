package redact

import "maps"

// rule says what is passed on of a value in a node's configuration. The zero rule masks all of it. The
// items of a list have the list's rule.
type rule struct {
	// keep says that a string, number or boolean is harmless here, and isURL that a string is an address.
	keep, isURL bool
	// keys has the rules for an object. A key that it lacks has the zero rule.
	keys keys
}

type keys map[string]rule

var (
	kept    = rule{keep: true}
	keptURL = rule{keep: true, isURL: true}
)

// object makes the rule of an object that has harmless values, and keys with rules of their own.
func object(own keys, harmless ...string) rule {
	all := keys{}
	for _, key := range harmless {
		all[key] = kept
	}
	maps.Copy(all, own)
	return rule{keys: all}
}

// spire is the rule of the objects that can name a SPIRE agent, with the keys of their other types.
func spire(own keys, harmless ...string) rule {
	return object(own, append(harmless, "type", "socket_path", "target_spiffe_id", "jwt_audiences", "trust_domains")...)
}

// tlsSettings masks "cert" and "key" of a source even if they are paths. They hold the PEM itself if the
// source has another type, and one PEM file often has both the certificate and its key.
var tlsSettings = object(keys{
	"source":          spire(nil),
	"ca_source":       spire(nil, "path"),
	"reload_interval": object(nil, "secs", "nanos"),
}, "insecure", "insecure_skip_verify", "include_system_ca_certs_pool", "tls_version")

// authSettings masks user names too, since some services take a token in their place.
var authSettings = spire(keys{
	"issuer_url": keptURL,
	"claims":     object(keys{"issuer": keptURL}, "audience", "subject"),
	"key":        object(nil, "type", "algorithm", "format"),
}, "duration", "audience", "scope", "timeout", "jwks_ttl", "claim_cache_ttl", "subject_binding")

// clientSettings is the rule of a whole configuration. A key counts only in its place: "endpoint" is
// harmless here, and masked below "headers" or "metadata".
var clientSettings = object(keys{
	"endpoint":  keptURL,
	"origin":    keptURL,
	"tls":       tlsSettings,
	"auth":      authSettings,
	"proxy":     object(keys{"url": keptURL, "tls": tlsSettings}),
	"keepalive": object(nil, "tcp_keepalive", "http2_keepalive", "timeout", "keep_alive_while_idle"),
	// In the form that a full state has, the backoff is a number, and auth_method a word or an object.
	"backoff":     {keep: true, keys: object(nil, "type", "base", "factor", "max_delay", "interval", "max_attempts", "jitter").keys},
	"auth_method": {keep: true, keys: keys{"spire": object(nil, "trust_domain")}},
}, "link_id", "connection_type", "server_name", "compression", "rate_limit", "connect_timeout", "request_timeout",
	"buffer_size", "require_header_mac", "tls_required", "timeout")
