package links

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/linkkey"
)

// stuckSite has registered with the secret "old". Its settings now have "new", and its directory is gone.
type stuckSite struct {
	*Trust
	t           *testing.T
	dir, secret string
}

func newStuckSite(t *testing.T) *stuckSite {
	t.Helper()
	s := &stuckSite{t: t, dir: t.TempDir(), secret: "old"}
	var err error
	s.Trust, err = New(Options{
		MTLS: true, Dir: s.dir, FileMode: 0o600, Logger: hclog.NewNullLogger(),
		Secret: func(context.Context) (string, error) { return s.secret, nil },
	})
	s.check(err)
	s.UseIdentity(s.identify())
	s.list("old", "new")
	s.wantFailures()
	s.secret = "new"
	s.check(os.Rename(s.dir, s.dir+".away"))
	return s
}

func (s *stuckSite) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *stuckSite) identify() *Identity {
	identity, err := s.DeriveIdentity(s.t.Context(), &controllerpb.RegisterNodeRequest{DomainName: new("a")})
	s.check(err)
	return identity
}

// list says which secrets of the site are valid.
func (s *stuckSite) list(secrets ...string) {
	list := &slimcppb.NeighbourList{}
	for _, secret := range secrets {
		key, err := linkkey.Derive("a", []byte(secret))
		s.check(err)
		list.OwnKeys = append(list.OwnKeys, key.Public())
	}
	s.SetNeighbours(list)
}

func (s *stuckSite) wantFailures(files ...string) {
	s.t.Helper()
	for i, file := range files {
		files[i] = filepath.Join(s.dir, file) + ": no such file or directory"
	}
	if got, want := strings.Join(s.WriteFailures(), "; "), strings.Join(files, "; "); got != want {
		s.t.Errorf("the failures are %q, want %q", got, want)
	}
}

func TestNewSecretWaitsUntilItsKeyCanBeWritten(t *testing.T) {
	s := newStuckSite(t)
	if s.HasNewSecret(t.Context()) {
		t.Error("the sidecar would register with a secret whose key its node cannot get")
	}
	s.wantFailures("link.key")
	s.check(os.Rename(s.dir+".away", s.dir))
	if !s.HasNewSecret(t.Context()) {
		t.Error("the sidecar stays with the old secret")
	}
	s.wantFailures()
}

func TestEndedSecretIsLeftAlthoughNoKeyCanBeWritten(t *testing.T) {
	s := newStuckSite(t)
	if s.list("new"); !s.HasNewSecret(t.Context()) {
		t.Error("the sidecar stays with a secret that has ended")
	}
}

func TestFailureIsKnownBeforeARegistrationAndEndsWithItsCause(t *testing.T) {
	s := newStuckSite(t)
	identity := s.identify()
	s.wantFailures("link.key")
	s.UseIdentity(identity)
	s.wantFailures("link.key", "link.pem", "neighbours.pem")
	s.check(os.Rename(s.dir+".away", s.dir))
	s.Refresh()
	s.wantFailures()
}
