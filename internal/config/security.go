package config

import (
	"crypto/tls"
	"fmt"
	"io"
	"time"
)

// Secret is a value that never appears in a message: printing or encoding it always yields "(hidden)".
// Reveal returns the value.
type Secret string

const hidden = "(hidden)"

// Reveal returns the value.
func (s Secret) Reveal() string { return string(s) }

// Format implements fmt.Formatter.
func (s Secret) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, hidden) }

// MarshalText implements encoding.TextMarshaler.
func (s Secret) MarshalText() ([]byte, error) { return []byte(hidden), nil }

// TLS versions that can be a listener's minimum version.
const (
	TLS12 = tls.VersionTLS12
	TLS13 = tls.VersionTLS13
)

// ServerTLS is the transport security of a listener. It has a certificate
// source unless it is insecure.
type ServerTLS struct {
	Insecure bool // plaintext
	Source   CertificateSource
	ClientCA CASource // if set, clients must present a certificate
	Version  uint16   // the minimum TLS version
}

// SourceType selects where certificates come from.
type SourceType string

// Sources of certificates. The zero value is SourceNone.
const (
	SourceNone  SourceType = ""
	SourceFile  SourceType = "file"
	SourcePEM   SourceType = "pem"
	SourceSPIRE SourceType = "spire"
)

// CertificateSource is where a server's certificate and key come from.
type CertificateSource struct {
	Type     SourceType
	CertFile string // with SourceFile
	KeyFile  string
	CertPEM  string // with SourcePEM
	KeyPEM   Secret
	SPIRE    SPIRE
}

// CASource is where the CA certificates come from that verify the other side.
type CASource struct {
	Type  SourceType
	File  string
	PEM   string
	SPIRE SPIRE
}

// SPIRE configures the connection to a SPIRE agent.
type SPIRE struct {
	SocketPath     string // with scheme; if empty, SPIFFE_ENDPOINT_SOCKET is used
	TargetSPIFFEID string
	JWTAudiences   []string
	TrustDomains   []string // if empty, the agent's own trust domain
}

// AuthType selects how the callers of a listener authenticate.
type AuthType string

// Kinds of authentication.
const (
	AuthNone  AuthType = "none"
	AuthBasic AuthType = "basic"
	AuthJWT   AuthType = "jwt"
	AuthOIDC  AuthType = "oidc"
	AuthSPIRE AuthType = "spire"
)

// Auth is the authentication of a listener's callers.
type Auth struct {
	Type AuthType
	// Users maps each user name to one or two passwords, each plain or a bcrypt hash. It is used with AuthBasic.
	Users  map[string][]Secret
	JWT    JWT
	OIDC   OIDC
	SPIRE  SPIRE
	Policy Policy // with AuthJWT and AuthOIDC
}

// JWT describes the tokens that are accepted.
type JWT struct {
	Audience []string
	Issuer   string
	Subject  string
	Duration time.Duration
	Key      JWTKey
	// SubjectBinding has an effect only with a key of the format jwks.
	SubjectBinding SubjectBinding
	CAFile         string // the CAs that verify the issuer, with autoresolve; if empty, the system's CAs
}

// SubjectBinding selects what happens to a token whose subject is neither the id nor the did:key of the
// key that signed it.
type SubjectBinding string

// Modes of SubjectBinding. The zero value is BindingOff.
const (
	BindingOff     SubjectBinding = ""        // the token is accepted
	BindingWarn    SubjectBinding = "warn"    // the token is accepted, and a warning is logged
	BindingEnforce SubjectBinding = "enforce" // the token is rejected
)

// JWTKey is the key that verifies tokens. Type is "decoding" for a key that is configured here, or
// "autoresolve" for the keys that the issuer publishes. With autoresolve the other fields are unset.
type JWTKey struct {
	Type      string
	Algorithm string // as in a token's header: HS256, RS256, …
	Format    string // pem, jwk, jwks; empty: pem
	Data      Secret // either Data or File
	File      string
}

// OIDC describes the provider whose tokens are accepted.
type OIDC struct {
	IssuerURL     string
	Audience      string
	JWKSTTL       time.Duration
	ClaimCacheTTL time.Duration // accepted for upstream's files, but has no effect
	CAFile        string        // the CAs that verify the provider; if empty, the system's CAs
}

// Policy is an authorization policy over a token's claims. At most one field is set.
type Policy struct {
	Rego     string
	RegoFile string
	CEL      string
}

// RegistrationType selects how a node proves its group.
type RegistrationType string

// Kinds of registration credentials.
const (
	RegistrationNone         RegistrationType = "none"
	RegistrationSharedSecret RegistrationType = "shared_secret"
	RegistrationSPIRE        RegistrationType = "spire"
)

// RegistrationAuth is how nodes prove their group when they register.
type RegistrationAuth struct {
	Type       RegistrationType
	Secrets    map[string]Secret // by group, with RegistrationSharedSecret
	OldSecrets map[string]Secret // by group; previous secrets that are still accepted
	SocketPath string            // with scheme, with RegistrationSPIRE
	// MatchNodeID is true if the last part of a node's SPIFFE id must equal the node's id.
	MatchNodeID bool
}

// Keep is a keyword that a file may have in place of a group's secret, to keep the current secret. No
// real secret is that short. In place of a SPIRE agent's socket, it means that each replica uses the
// socket from its own file.
const Keep = "keep"

// minSecretLength is the shortest key that the nodes' HMAC accepts, in bytes.
const minSecretLength = 32
