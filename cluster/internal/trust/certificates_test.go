package trust

import (
	"crypto/tls"
	"strings"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/authority"
)

// A generated replica is named after its host, so a new address gives its old data directory new files.
func TestRenamedReplicaIsToldToStartEmpty(t *testing.T) {
	a := authority.New(t)
	for held, advice := range map[string]string{
		"new":   `start with an empty data directory, and run "slim-cp cluster remove old"`,
		"other": "give it one of these names",
	} {
		a.Issue(t, held, held)
		pair, err := tls.LoadX509KeyPair(a.Path(held+".pem"), a.Path(held+".key"))
		if err != nil {
			t.Fatal(err)
		}
		c := &Certificates{NamePatterns: []string{"{name}"}, RefuseMismatch: true, OwnID: "old-0123abcd", OwnName: "new"}
		err = c.CheckOwn(func() *tls.Config { return &tls.Config{Certificates: []tls.Certificate{pair}} })
		if err == nil || !strings.Contains(err.Error(), advice) {
			t.Errorf("with a certificate for %s: %v", held, err)
		}
	}
}
