package credential

import (
	"context"
	"fmt"
	"time"

	"github.com/slim-cp/slim-cp/internal/auth"
)

// Registration configures the credentials by which a node proves that it belongs to its group.
type Registration struct {
	Type   string `yaml:"type"`
	Secret string `yaml:"secret"`
	SPIRE  `yaml:",inline"`
}

// Check returns an error if the settings of the registration token are invalid.
func (r Registration) Check(ctx context.Context) error {
	if r.Type == "spire" {
		return r.SPIRE.Check()
	}
	_, err := r.Token(ctx, "group", "node")
	return err
}

// Token returns the token with which the node registers once, or "" if none is configured.
func (r Registration) Token(ctx context.Context, group, node string) (string, error) {
	switch {
	case r.Type == "shared_secret":
		return auth.SignToken([]byte(r.Secret), group, node, time.Now())
	case r.Type == "spire":
		return r.token(ctx)
	case r.Type == "none", r.Type == "" && r.Secret == "" && r.SocketPath == "":
		return "", nil
	}
	return "", fmt.Errorf("type %q: accepted are none, shared_secret and spire", r.Type)
}
