package redact

import "maps"

// rule specifies which parts of a value in a node's configuration are kept. The zero rule masks
// everything. The items of a list use the list's rule.
type rule struct {
	// keep is true if a scalar at this key is harmless. isURL is true if a string is a URL, whose
	// credentials are removed.
	keep, isURL bool
	// children has the rules for an object's keys. A key that is not listed gets the zero rule.
	children rulesByKey
}

type rulesByKey map[string]rule

var (
	kept    = rule{keep: true}
	keptURL = rule{keep: true, isURL: true}
)

// objectRule returns the rule for a JSON object. It keeps the values of the keys listed in harmless.
// own gives the rules for further keys.
func objectRule(own rulesByKey, harmless ...string) rule {
	all := rulesByKey{}
	for _, key := range harmless {
		all[key] = kept
	}
	maps.Copy(all, own)
	return rule{children: all}
}

// spireRule is like objectRule, but also keeps "type" and the keys that configure a SPIRE agent.
func spireRule(own rulesByKey, harmless ...string) rule {
	return objectRule(own, append(harmless, "type", "socket_path", "target_spiffe_id", "jwt_audiences", "trust_domains")...)
}

// tlsSettings is the rule for a tls block. It masks "cert" and "key" of a source even if they are
// paths. With another source type they contain the PEM itself, and one PEM file often has both the
// certificate and its key.
var tlsSettings = objectRule(rulesByKey{
	"source":          spireRule(nil),
	"ca_source":       spireRule(nil, "path"),
	"reload_interval": objectRule(nil, "secs", "nanos"),
}, "insecure", "insecure_skip_verify", "include_system_ca_certs_pool", "tls_version")

// authSettings is the rule for an auth block. It also masks user names, since some services take a
// token as the user name.
var authSettings = spireRule(rulesByKey{
	"issuer_url": keptURL,
	"claims":     objectRule(rulesByKey{"issuer": keptURL}, "audience", "subject"),
	"key":        objectRule(nil, "type", "algorithm", "format"),
}, "duration", "audience", "scope", "timeout", "jwks_ttl", "claim_cache_ttl", "subject_binding", "allow_any_issuer")

// clientSettings is the rule for a whole configuration. Rules apply by path: "endpoint" is kept at the
// top level, but masked below "headers" or "metadata".
var clientSettings = objectRule(rulesByKey{
	"endpoint":  keptURL,
	"origin":    keptURL,
	"tls":       tlsSettings,
	"auth":      authSettings,
	"proxy":     objectRule(rulesByKey{"url": keptURL, "tls": tlsSettings}),
	"keepalive": objectRule(nil, "tcp_keepalive", "http2_keepalive", "timeout", "keep_alive_while_idle"),
	// In a full state that the control plane sends, backoff is a number, and auth_method is a word or
	// an object. So both keys also keep a scalar.
	"backoff":     {keep: true, children: objectRule(nil, "type", "base", "factor", "max_delay", "interval", "max_attempts", "jitter").children},
	"auth_method": {keep: true, children: rulesByKey{"spire": objectRule(nil, "trust_domain")}},
}, "link_id", "connection_type", "server_name", "compression", "rate_limit", "connect_timeout", "request_timeout",
	"buffer_size", "require_header_mac", "tcp_nodelay", "tls_required", "timeout")
