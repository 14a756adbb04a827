package site

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/slim-cp/slim-cp/test/rig/must"
)

func TestEditKeepsNoNewSecretOutAndOutlastsForce(t *testing.T) {
	s := Site{Group: "a", NodeID: "n", Addresses: []string{"cp:1"}, Dir: t.TempDir(), Listen: "127.0.0.1:1"}
	save := func(secret string, force bool) {
		s.Secret = secret
		if _, err := s.Save(force); err != nil {
			t.Fatal(err)
		}
	}
	read := func(name string) string {
		content, _ := os.ReadFile(filepath.Join(s.Dir, name)) // A missing file fails the comparison.
		return string(content)
	}
	save("first", false)
	if err := os.WriteFile(filepath.Join(s.Dir, "node.yaml"), []byte("edited"), 0o600); err != nil {
		t.Fatal(err)
	}
	save("second", false)
	if save("third", false); read(secretFile) != "third" || read("node.yaml") != "edited" {
		t.Errorf("the secret is %q, and the node's file %q", read(secretFile), read("node.yaml"))
	}
	if save("third", true); read("node.yaml") == "edited" || read("node.yaml.old") != "edited" {
		t.Error("the edit is still in use, or lost")
	}
}

func TestOnlyAFileThatSaveWouldReplaceCanLoseSettings(t *testing.T) {
	s := Site{Group: "a", NodeID: "n", Addresses: []string{"cp:1"}, Dir: t.TempDir(), Listen: "127.0.0.1:1", Secret: "first"}
	if _, err := s.Save(false); err != nil {
		t.Fatal(err)
	}
	other := s
	other.Listen = "127.0.0.1:2"
	if err := other.CheckKeepsSettings(t.Context()); !errors.Is(err, ErrDropsSettings) {
		t.Errorf("with another address: %v", err)
	}
	if err := os.WriteFile(filepath.Join(s.Dir, "node.yaml"), []byte("edited"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := s.CheckKeepsSettings(t.Context()); err != nil {
		t.Errorf("with an edited file: %v", err)
	}
}

func TestSaveForTheUnitsKeepsASymlinkToAnUnchangedFile(t *testing.T) {
	s := Site{Group: "a", NodeID: "n", Addresses: []string{"cp:1"}, Dir: t.TempDir(), Listen: "127.0.0.1:1", Secret: "first"}
	s.Service = &Account{UID: os.Getuid(), GID: os.Getgid()}
	must.Value(s.Save(false))
	link, target := filepath.Join(s.Dir, secretFile), filepath.Join(t.TempDir(), "renewed")
	must.Succeed(t, errors.Join(os.Rename(link, target), os.Symlink(target, link)))
	s.Listen = "127.0.0.1:2"
	must.Value(s.Save(false))
	if got, err := os.Readlink(link); got != target {
		t.Errorf("the link leads to %q: %v", got, err)
	}
}
