package config

import (
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// keys returns the keys of all types of authentication, for the manual.
func (a *Auth) keys() table {
	typeKey := table{{
		name: "type", decode: ignore,
		byDefault: "`none`",
		meaning:   "how callers [prove who they are](security.md#authentication): `none`, `basic`, `jwt`, `oidc` or `spire`",
	}}
	return slices.Concat(typeKey, a.basicKeys(new(singleUser)), a.JWT.keys(), a.OIDC.keys(), a.SPIRE.keys(), a.policyKey())
}

// decode decodes the auth section of a listener.
func (a *Auth) decode(v value) {
	var user singleUser
	kind, found := v.decodeVariant(map[string]fields{
		"none":  {},
		"basic": a.basicKeys(&user).fields(),
		"jwt":   slices.Concat(a.JWT.keys(), a.policyKey()).fields(),
		"oidc":  slices.Concat(a.OIDC.keys(), a.policyKey(), ignoredOIDCKeys()).fields(),
		"spire": a.SPIRE.keys().fields(),
	})
	if kind == "" {
		return
	}
	a.Type = AuthType(kind)
	switch a.Type {
	case AuthBasic:
		found.addUser(a, user.name, user.passwords)
	case AuthJWT:
		if !found.has("duration") {
			a.JWT.Duration = time.Hour
		}
		found.require("key", "a map with the key type: "+acceptedJWTKey)
		if a.JWT.Key.Type == keyTypeAutoresolve && !found.hasErrorsAt("claims") {
			found.checkIssuer(a.JWT)
		}
		found.warnAboutJWT(a.JWT)
	case AuthOIDC:
		if !found.has("jwks_ttl") {
			a.OIDC.JWKSTTL = time.Hour
		}
		found.require("issuer_url", acceptedIssuer)
		found.require("audience", "a string")
	case AuthSPIRE:
		found.applySPIREDefaults(&a.SPIRE)
	}
	if a.Policy != (Policy{}) {
		v.unsupportedSettings = append(v.unsupportedSettings, found.keys["policy"].Problem("a policy for tokens is not served by this version: accepted: no such key"))
	}
}

func (j *JWT) keys() table {
	bindings := map[string]SubjectBinding{"off": BindingOff, "warn": BindingWarn, "enforce": BindingEnforce}
	return table{{
		name: "claims", decode: optional(j.decodeClaims),
		byDefault: "none",
		meaning: "with `jwt`: what a token must say: `issuer` (or `iss`), `subject` (or `sub`), " +
			"and one of the list `audience` (or `audiences`, `aud`)",
	}, {
		name: "key", decode: j.Key.decode,
		byDefault: "required with `jwt`",
		meaning: "what verifies tokens: `{type: decoding, algorithm: ES256, format: pem, key: {file: FILE}}`, " +
			"the same with `key: {data: TEXT}`, or `{type: autoresolve}` for the keys that the issuer publishes",
	}, {
		name: "subject_binding", decode: optional(choice(&j.SubjectBinding, bindings)),
		byDefault: "no check",
		meaning: "with `jwt` and `format: jwks`: `enforce` refuses a token whose subject is not the `kid` or the did:key " +
			"of the key that signed it; `warn` logs it",
	}, {
		name: "ca_file", decode: optional(filePath(&j.CAFile, acceptedFile)),
		byDefault: "the system's CAs", meaning: "with `oidc` or `autoresolve`: a PEM file of the CAs that vouch for the issuer",
	}, {
		name: "duration", decode: duration(&j.Duration),
	}}
}

// warnAboutJWT warns about JWT settings that have no effect, and about a missing audience.
func (o object) warnAboutJWT(j JWT) {
	if j.Key.Type == keyTypeDecoding && len(j.Audience) == 0 && !o.hasErrorsAt("claims") {
		o.Warn("no claims.audience: tokens that name an audience are not accepted, and nodes with such tokens wait: write claims: {audience: [NAME]}")
	}
	if j.SubjectBinding != BindingOff && j.Key.Format != "jwks" {
		o.keys["subject_binding"].Warn("no effect: only the keys of a file of the format jwks have owners")
	}
	if j.CAFile != "" && j.Key.Type == keyTypeDecoding {
		o.keys["ca_file"].Warn("no effect: the issuer is asked only with a key of the type " + keyTypeAutoresolve)
	}
}

func (j *JWT) decodeClaims(v value) {
	audience := optional(strList(&j.Audience))
	v.decodeMap(fields{
		"audience":      audience,
		"audiences":     audience,
		"aud":           audience,
		"issuer":        optional(anyStr(&j.Issuer)),
		"iss":           optional(anyStr(&j.Issuer)),
		"subject":       optional(anyStr(&j.Subject)),
		"sub":           optional(anyStr(&j.Subject)),
		"custom_claims": ignore, // only used when creating tokens
	})
}

// Types of JWTKey.
const (
	keyTypeDecoding    = "decoding"
	keyTypeAutoresolve = "autoresolve"
	acceptedJWTKey     = keyTypeAutoresolve + ", " + keyTypeDecoding
)

// algorithms are the accepted signature algorithms for tokens.
var algorithms = map[string]string{
	"HS256": "HS256", "HS384": "HS384", "HS512": "HS512", "RS256": "RS256", "RS384": "RS384", "RS512": "RS512",
	"PS256": "PS256", "PS384": "PS384", "PS512": "PS512", "ES256": "ES256", "ES384": "ES384", "EdDSA": "EdDSA",
}

func (k *JWTKey) decode(v value) {
	material := func(v value) {
		v.decodeMap(fields{"data": secret(&k.Data), "file": filePath(&k.File, acceptedFile)})
		if (k.Data == "") == (k.File == "") {
			v.Fail("accepted: one of data, file")
		}
	}
	given := fields{
		"algorithm": choice(&k.Algorithm, algorithms),
		"format":    choice(&k.Format, map[string]string{"pem": "pem", "jwk": "jwk", "jwks": "jwks"}),
		"key":       material,
	}
	kind, found := v.decodeVariant(map[string]fields{"encoding": given, keyTypeDecoding: given, keyTypeAutoresolve: {}})
	k.Type = kind
	switch kind {
	case "encoding":
		found.keys["type"].Fail("an encoding key is for those who make tokens: accepted: " + acceptedJWTKey)
	case keyTypeDecoding:
		found.require("algorithm", strings.Join(slices.Sorted(maps.Keys(algorithms)), ", "))
		found.require("key", "a map with one of data, file")
	}
}

func (o *OIDC) keys() table {
	return table{{
		name: "issuer_url", decode: validStr(&o.IssuerURL, validIssuer, acceptedIssuer),
		byDefault: "required with `oidc`", meaning: "the URL of the provider",
	}, {
		name: "audience", decode: nonEmptyStr(&o.Audience, "a string"),
		byDefault: "required with `oidc`", meaning: "the audience that a token must name",
	}, {
		name: "jwks_ttl", decode: duration(&o.JWKSTTL),
		byDefault: "`1h`", meaning: "with `oidc`: how long the provider's keys are used before they are fetched again",
	}, {
		// JWT.keys has the text of this key.
		name: "ca_file", decode: optional(filePath(&o.CAFile, acceptedFile)),
	}, {
		name: "claim_cache_ttl", decode: optional(duration(&o.ClaimCacheTTL)),
	}}
}

// ignoredOIDCKeys returns the keys that only a client of the provider needs.
func ignoredOIDCKeys() (keys table) {
	for _, name := range []string{
		"client_id", "client_secret", "refresh_token", "refresh_token_file", "access_token_file", "scope", "timeout",
	} {
		keys = append(keys, row{name: name, decode: ignore})
	}
	return keys
}

const acceptedIssuer = "a URL like https://HOST/PATH; http only for a loopback address"

func validIssuer(text string) bool {
	issuer, err := url.Parse(text)
	return err == nil && issuer.Hostname() != "" && issuer.User == nil && issuer.RawQuery == "" && issuer.Fragment == "" && SafeForKeys(issuer)
}

// SafeForKeys reports whether keys can be fetched from a URL without risk of tampering: it uses https,
// or http to a loopback address.
func SafeForKeys(u *url.URL) bool {
	if u.Scheme == "https" {
		return true
	}
	address, err := netip.ParseAddr(u.Hostname())
	return u.Scheme == "http" && (err == nil && address.IsLoopback() || strings.EqualFold(u.Hostname(), "localhost"))
}

// checkIssuer requires an issuer and an audience when keys are fetched from the issuer. Without a fixed
// issuer, anybody could issue their own tokens. Without an audience, tokens for the issuer's other
// applications would be accepted.
func (o object) checkIssuer(j JWT) {
	if !validIssuer(j.Issuer) {
		o.failAt("claims.issuer", keyTypeAutoresolve+" takes the keys that this issuer publishes: accepted: "+acceptedIssuer)
	}
	if len(j.Audience) == 0 {
		o.failAt("claims.audience", "missing, and the issuer makes tokens for others, too: accepted: a list of strings")
	}
}

// policyKey returns the key that the types jwt and oidc share.
func (a *Auth) policyKey() table {
	return table{{
		name: "policy", decode: optional(a.Policy.decode),
		byDefault: "none", meaning: "`rego`, `rego_file` or `cel`. Not supported: a replica whose file has it does not start",
	}}
}

func (p *Policy) decode(v value) {
	found := v.decodeMap(fields{
		"rego":      nonEmptyStr(&p.Rego, "the text of a policy"),
		"rego_file": filePath(&p.RegoFile, acceptedFile),
		"cel":       nonEmptyStr(&p.CEL, "an expression"),
	})
	if found.isMap && len(found.keys) != 1 {
		v.Fail("accepted: one of rego, rego_file, cel")
	}
}

// keys returns the keys of the type spire. Sources of certificates have them too, but the texts are those of auth.
func (s *SPIRE) keys() table {
	return table{{
		name: "socket_path", decode: optional(socketPath(&s.SocketPath)),
		byDefault: "that of `SPIFFE_ENDPOINT_SOCKET`", meaning: "with `spire`: the agent's socket",
	}, {
		name: "jwt_audiences", decode: strList(&s.JWTAudiences),
		byDefault: "`[slim]`", meaning: "with `spire`: the audiences that are accepted",
	}, {
		name: "trust_domains", decode: strList(&s.TrustDomains),
		byDefault: "the replica's own", meaning: "with `spire`: the trust domains that are accepted",
	}, {
		name: "target_spiffe_id", decode: optional(nonEmptyStr(&s.TargetSPIFFEID, "a SPIFFE id")),
	}}
}

// socketPath decodes the address of a SPIRE agent's socket.
func socketPath(to *string) decodeFunc {
	return func(v value) {
		nonEmptyStr(to, "the path of a socket")(v)
		if strings.HasPrefix(*to, "/") {
			*to = "unix://" + *to
		}
	}
}

// agentSocketEnv is the environment variable that names the SPIRE agent's socket if the file does not.
const agentSocketEnv = "SPIFFE_ENDPOINT_SOCKET"

// applySPIREDefaults sets jwt_audiences to "slim" if the file omits it, and warns if the agent's socket
// comes from the environment.
func (o object) applySPIREDefaults(s *SPIRE) {
	if !o.has("jwt_audiences") {
		s.JWTAudiences = []string{"slim"}
	}
	if o.hasValue("socket_path") {
		return
	}
	socket := "is not set"
	if path := os.Getenv(agentSocketEnv); path != "" {
		socket = fmt.Sprintf("is %q", path)
	}
	o.Warn(fmt.Sprintf("no socket_path: the SPIRE agent's socket is that of %s, which %s", agentSocketEnv, socket))
}

// spireKeys returns the keys of the type spire, which are each replica's own. The text of
// topology.registration_auth describes them.
func (r *RegistrationAuth) spireKeys() table {
	return table{
		{name: "socket_path", decode: socketPath(&r.SocketPath), startOnly: &r.SocketPath},
		{name: "match_node_id", decode: boolean(&r.MatchNodeID), startOnly: &r.MatchNodeID},
	}
}

// decode decodes topology.registration_auth, which sets how nodes prove their group.
func (r *RegistrationAuth) decode(v value) {
	kind, found := v.decodeVariant(map[string]fields{
		"none":          {},
		"shared_secret": {"secrets": optional(groupSecrets(r))},
		"spire":         r.spireKeys().fields(),
	})
	if kind == "" {
		return
	}
	r.Type = RegistrationType(kind)
	if r.Type == RegistrationSPIRE {
		found.require("socket_path", "the path of a socket")
	}
}

// groupSecrets decodes the secret of each group: one secret, or a list of the new and the old secret.
func groupSecrets(r *RegistrationAuth) decodeFunc {
	return func(v value) {
		o := v.readObject()
		v.Problems = append(v.Problems, o.syntaxProblems...)
		r.Secrets = make(map[string]Secret, len(o.keys))
		for _, group := range o.keyOrder {
			var secrets []Secret
			each := func(item value) { secrets = append(secrets, item.groupSecret()) }
			switch item := o.keys[group]; {
			case !validGroup(group) || strings.Contains(group, ":") || strings.ContainsFunc(group, unicode.IsSpace):
				item.Fail("no token can name this group: accepted: " + acceptedSecretGroup)
			case item.Node.Kind != yaml.SequenceNode:
				r.Secrets[group] = item.groupSecret()
			case len(item.Node.Content) != 2:
				item.Fail(fmt.Sprintf("value %s: accepted: a secret, or a list of the new and the old one", hidden))
			default:
				item.list("two secrets", each)
				if r.OldSecrets == nil {
					r.OldSecrets = map[string]Secret{}
				}
				r.Secrets[group], r.OldSecrets[group] = secrets[0], secrets[len(secrets)-1]
			}
		}
	}
}

func (v value) groupSecret() Secret {
	text, ok := v.Text()
	switch {
	case text == Keep && !v.HasReference(): // The keyword "keep" counts only if it is written in the file, not if a reference yields it.
		return Keep
	case !ok || len(text) < minSecretLength:
		v.Fail(fmt.Sprintf("value %s: accepted: a string of at least %d bytes", hidden, minSecretLength))
		return ""
	}
	if warning := input.WhitespaceWarning(input.TrimBOMAndNewline(text)); warning != "" {
		v.Warn("the secret " + warning)
	}
	if strings.HasPrefix(text, input.BOM) && len(input.TrimBOMAndNewline(text)) >= minSecretLength {
		v.Warn("the secret begins with a byte order mark: tokens made with it and without it are accepted")
	}
	return Secret(text)
}

// isGroupSecret reports whether a key path is that of a group's secret. Such a value is read verbatim,
// since nodes that read the same secret file may treat its final newline as part of the secret.
func isGroupSecret(path string) bool {
	return strings.HasPrefix(path, "topology.registration_auth.secrets.")
}

const (
	acceptedGroup = `1 to 253 bytes, no "/", no control characters, not "*"`
	// acceptedSecretGroup describes the valid names of a group that has a secret. Unlike acceptedGroup,
	// it excludes ":" and white space, which a token's id cannot contain.
	acceptedSecretGroup = `1 to 253 bytes, no "/" or ":", no white space or control characters, not "*"`
	maxGroupLength      = 253
)

// validGroup reports whether nodes of a group with this name can register
// (protocol A8).
func validGroup(name string) bool {
	return name != "" && name != "*" && len(name) <= maxGroupLength && !strings.Contains(name, "/") &&
		!strings.ContainsFunc(name, unicode.IsControl)
}
