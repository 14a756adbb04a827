package credential

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/internal/network/dial"
)

// Login configures how the sidecar authenticates to a southbound listener.
type Login struct {
	Type      string `yaml:"type"`
	Username  string `yaml:"username"`
	Password  string `yaml:"password"`
	TokenFile string `yaml:"file"`
	Signer    `yaml:",inline"`
	OIDC      `yaml:",inline"`
	SPIRE     `yaml:",inline"`
}

// Check returns an error if the login settings are invalid.
func (l Login) Check(ctx context.Context) error {
	switch l.Type {
	case "spire":
		return l.SPIRE.Check()
	case "oidc":
		return l.check(ctx)
	}
	_, err := l.AuthorizationHeader(ctx, nil)
	return err
}

// AuthorizationHeader returns the value of the header "authorization", which is empty if there is no login.
func (l Login) AuthorizationHeader(ctx context.Context, issued *TokenCache) (string, error) {
	var token string
	var err error
	switch l.Type {
	case "none", "":
		if l.Type == "" && l.Username+l.TokenFile+l.IssuerURL+l.SocketPath+l.Key.Algorithm != "" {
			return "", errors.New("type is missing")
		}
		return "", nil
	case "basic":
		return dial.BasicAuthHeader(l.Username, l.Password), nil
	case "static_jwt":
		token, err = readToken(ctx, l.TokenFile)
	case "jwt":
		token, err = l.sign(ctx)
	case "oidc":
		token, err = issued.token(ctx, l.OIDC)
	case "spire":
		token, err = l.token(ctx)
	default:
		err = fmt.Errorf("type %q: accepted are none, basic, static_jwt, jwt, oidc and spire", l.Type)
	}
	return "Bearer " + token, err
}

func readToken(ctx context.Context, path string) (string, error) {
	text, err := input.ReadText(ctx, path, input.Token)
	token := strings.TrimSpace(string(text))
	if err == nil && (token == "" || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' })) {
		err = fmt.Errorf("%s: accepted is a token alone, on one line", path)
	}
	return token, err
}

// Signer signs JWTs with a configured key.
type Signer struct {
	Claims struct {
		Issuer   string         `yaml:"issuer"`
		Subject  string         `yaml:"subject"`
		Audience []string       `yaml:"audience"`
		Custom   map[string]any `yaml:"custom_claims"`
	} `yaml:"claims"`
	Duration string `yaml:"duration"`
	Key      struct {
		Type      string `yaml:"type"`
		Algorithm string `yaml:"algorithm"`
		Format    string `yaml:"format"`
		Key       struct {
			File string `yaml:"file"`
			Data string `yaml:"data"`
		} `yaml:"key"`
	} `yaml:"key"`
}

func (s Signer) sign(ctx context.Context) (string, error) {
	life, ok := input.ParseDuration(cmp.Or(s.Duration, "1h"))
	if !ok {
		return "", fmt.Errorf("duration %q: accepted are texts like 15m or 1h", s.Duration)
	}
	key, err := s.privateKey(ctx)
	if err != nil {
		return "", fmt.Errorf("key: %w", err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.SignatureAlgorithm(s.Key.Algorithm), Key: key}, new(jose.SignerOptions).WithType("JWT"))
	if err != nil {
		return "", fmt.Errorf("key: algorithm %q: %w", s.Key.Algorithm, err)
	}
	now := time.Now()
	return jwt.Signed(signer).Claims(s.Claims.Custom).Claims(jwt.Claims{
		Issuer: s.Claims.Issuer, Subject: s.Claims.Subject, Audience: s.Claims.Audience,
		IssuedAt: jwt.NewNumericDate(now), Expiry: jwt.NewNumericDate(now.Add(life)),
	}).Serialize()
}

func (s Signer) privateKey(ctx context.Context) (key any, err error) {
	content := []byte(s.Key.Key.Data)
	if path := s.Key.Key.File; path != "" {
		if content, err = input.ReadText(ctx, path, input.Reference); err != nil {
			return nil, err
		}
	}
	switch {
	case s.Key.Format == "jwk":
		var web jose.JSONWebKey
		err := json.Unmarshal(content, &web)
		return web, err
	case strings.HasPrefix(s.Key.Algorithm, "HS"):
		return []byte(input.TrimBOMAndNewline(string(content))), nil
	}
	blocks, damage := input.ParsePEM(content)
	for _, block := range blocks {
		if key, err := x509.ParsePKCS8PrivateKey(block.Bytes); err == nil {
			return key, nil
		} else if key, err := x509.ParseECPrivateKey(block.Bytes); err == nil {
			return key, nil
		} else if key, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
			return key, nil
		}
	}
	return nil, cmp.Or(damage, errors.New("accepted is a private key as PEM, or as a JWK with format: jwk"))
}
