package credential

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spiffe/go-spiffe/v2/spiffeid"
	"github.com/spiffe/go-spiffe/v2/svid/jwtsvid"
	"github.com/spiffe/go-spiffe/v2/workloadapi"
)

// SPIRE selects a SPIRE agent, and the SVID to request from it.
type SPIRE struct {
	SocketPath   string   `yaml:"socket_path"`
	ID           string   `yaml:"target_spiffe_id"`
	Audiences    []string `yaml:"jwt_audiences"`
	TrustDomains []string `yaml:"trust_domains"`
}

func (s SPIRE) address() string {
	address := cmp.Or(s.SocketPath, os.Getenv(workloadapi.SocketEnv))
	if strings.HasPrefix(address, "/") {
		return "unix://" + address
	}
	return address
}

// Check returns an error if the agent's address or the SPIFFE ID is invalid.
func (s SPIRE) Check() error {
	if err := workloadapi.ValidateAddress(s.address()); err != nil {
		return fmt.Errorf("socket_path %q, or %s: %w", s.address(), workloadapi.SocketEnv, err)
	}
	if _, err := spiffeid.FromString(s.ID); err != nil && s.ID != "" {
		return fmt.Errorf("target_spiffe_id: %w", err)
	}
	return nil
}

// token returns a JWT-SVID.
func (s SPIRE) token(ctx context.Context) (string, error) {
	wanted := jwtsvid.Params{Audience: "slim"}
	if len(s.Audiences) > 0 {
		wanted.Audience, wanted.ExtraAudiences = s.Audiences[0], s.Audiences[1:]
	}
	wanted.Subject, _ = spiffeid.FromString(s.ID) // If the ID is empty, Subject stays zero and the agent chooses the SVID.
	svid, err := workloadapi.FetchJWTSVID(ctx, wanted, workloadapi.WithAddr(s.address()))
	if err != nil {
		return "", fmt.Errorf("SPIRE agent %s: %w", s.address(), err)
	}
	return svid.Marshal(), nil
}

// FetchX509PEM returns the X.509-SVID with its key, and the CAs of the SVID's trust domain and of TrustDomains.
func (s SPIRE) FetchX509PEM(ctx context.Context) (certificate, key, authorities string, err error) {
	answer, err := workloadapi.FetchX509Context(ctx, workloadapi.WithAddr(s.address()))
	if err != nil {
		return "", "", "", fmt.Errorf("SPIRE agent %s: %w", s.address(), err)
	}
	for _, svid := range answer.SVIDs {
		if s.ID != "" && svid.ID.String() != s.ID {
			continue
		}
		for _, bundle := range answer.Bundles.Bundles() {
			if domain := bundle.TrustDomain(); domain == svid.ID.TrustDomain() || slices.Contains(s.TrustDomains, domain.Name()) {
				text, _ := bundle.Marshal() // Marshal cannot fail for parsed certificates.
				authorities += string(text)
			}
		}
		chain, private, err := svid.Marshal()
		return string(chain), string(private), authorities, err
	}
	return "", "", "", fmt.Errorf("SPIRE agent %s has no SVID %s for this process", s.address(), s.ID)
}
