package site

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestMembershipIsLoadedOnlyWithItsSecret(t *testing.T) {
	saved := Site{Group: "a", NodeID: "n", Addresses: []string{"cp:1"}, Dir: t.TempDir(), Listen: "127.0.0.1:1", Secret: "first"}
	must.Value(saved.Save(false))
	loaded := Site{Dir: saved.Dir}
	if err := loaded.LoadMembership(t.Context()); err != nil || loaded.Group != saved.Group || loaded.Secret != saved.Secret {
		t.Errorf("got %+v and %v", loaded, err)
	}
	must.Succeed(t, os.Truncate(filepath.Join(saved.Dir, secretFile), 0))
	if err := loaded.LoadMembership(t.Context()); err == nil {
		t.Error("an empty secret is accepted")
	}
}
