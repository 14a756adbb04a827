package credential

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/slim-cp/slim-cp/internal/config"
)

// maxDiscoveryBytes bounds an issuer's OIDC discovery document.
const maxDiscoveryBytes = 1 << 20

// OIDC configures how tokens are obtained from an issuer: by a refresh token, or else by the client secret.
type OIDC struct {
	IssuerURL        string `yaml:"issuer_url"`
	ClientID         string `yaml:"client_id"`
	ClientSecret     string `yaml:"client_secret"`
	Audience         string `yaml:"audience"`
	Scope            string `yaml:"scope"`
	RefreshToken     string `yaml:"refresh_token"`
	RefreshTokenFile string `yaml:"refresh_token_file"`
}

func (o OIDC) check(ctx context.Context) (err error) {
	switch {
	case o.ClientID == "" || o.ClientSecret+o.RefreshToken+o.RefreshTokenFile == "":
		return errors.New("type oidc needs client_id, and one of client_secret, refresh_token and refresh_token_file")
	case o.RefreshTokenFile != "":
		_, err = readToken(ctx, o.RefreshTokenFile)
	}
	return errors.Join(err, checkSecureURL("issuer_url", o.IssuerURL))
}

func checkSecureURL(what, address string) error {
	if parsed, err := url.Parse(address); err != nil || !config.SafeForKeys(parsed) {
		return fmt.Errorf("%s %.200q: accepted is an https URL, or http on a loopback address", what, address)
	}
	return nil
}

func (o OIDC) fetch(ctx context.Context, web *http.Client, refresh string) (*oauth2.Token, error) {
	ctx = context.WithValue(ctx, oauth2.HTTPClient, web)
	endpoint, err := o.tokenEndpoint(ctx, web)
	if err != nil {
		return nil, err
	}
	if cmp.Or(o.RefreshToken, o.RefreshTokenFile) == "" {
		client := clientcredentials.Config{ClientID: o.ClientID, ClientSecret: o.ClientSecret, TokenURL: endpoint, Scopes: strings.Fields(o.Scope)}
		if o.Audience != "" {
			client.EndpointParams = url.Values{"audience": {o.Audience}}
		}
		return client.Token(ctx)
	}
	client := oauth2.Config{ClientID: o.ClientID, ClientSecret: o.ClientSecret, Endpoint: oauth2.Endpoint{TokenURL: endpoint}}
	return client.TokenSource(ctx, &oauth2.Token{RefreshToken: refresh}).Token()
}

func (o OIDC) tokenEndpoint(ctx context.Context, web *http.Client) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(o.IssuerURL, "/")+"/.well-known/openid-configuration", nil)
	if err != nil {
		return "", err
	}
	answer, err := web.Do(request)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	var document struct {
		TokenEndpoint string `json:"token_endpoint"`
	}
	if err := json.NewDecoder(io.LimitReader(answer.Body, maxDiscoveryBytes)).Decode(&document); err != nil {
		return "", fmt.Errorf("discovery answered %s: %w", answer.Status, err)
	}
	return document.TokenEndpoint, checkSecureURL("token_endpoint", document.TokenEndpoint)
}
