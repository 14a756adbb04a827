package process

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

const firstEndpoint = "https://a:1"

// listOf takes ID=ADDRESS for each member, or the id alone for one that the sender has not heard from.
func listOf(members ...string) *slimcppb.ReplicaList {
	list := &slimcppb.ReplicaList{}
	for _, member := range members {
		id, address, heard := strings.Cut(member, "=")
		listed := &slimcppb.ListedReplica{ReplicaId: id}
		if heard {
			listed.SiteAddress = &address
		}
		list.Replicas = append(list.Replicas, listed)
	}
	return list
}

func startIn(t *testing.T, dir, endpoint string) *replicaCache {
	t.Helper()
	return loadReplicaCache(t.Context(), dir, endpoint, hclog.NewNullLogger())
}

func wantAddresses(t *testing.T, l *replicaCache, endpoint, want string) {
	t.Helper()
	if got := strings.Join(l.addresses(endpoint), " "); got != want {
		t.Errorf("the addresses are %q, want %q", got, want)
	}
}

func TestEachListReplacesTheOneBefore(t *testing.T) {
	dir := t.TempDir()
	l := startIn(t, dir, firstEndpoint)
	for _, step := range []struct {
		name    string
		members []string
		want    string
	}{
		{"nobody advertises", []string{"a=", "b"}, ""},
		{"the cluster grows", []string{"a=a:1", "b=b:1", "c=[::1]:1"}, "a:1 b:1 [::1]:1"},
		{"a member is not heard from", []string{"a=a:1", "b", "c=[::1]:1"}, "a:1 b:1 [::1]:1"},
		{"one moves and one is removed", []string{"a=a:2", "b"}, "a:2 b:1"},
		{"addresses are malformed", []string{"a=unix:///a", "b=b\r\nHost:1", "c=" + strings.Repeat("c", 300) + ":1", "d=d:1", "e=e"}, "d:1"},
		{"the advertising ends", []string{"d="}, ""},
	} {
		t.Run(step.name, func(t *testing.T) {
			l.update(listOf(step.members...))
			wantAddresses(t, l, firstEndpoint, step.want)
			wantAddresses(t, startIn(t, dir, firstEndpoint), firstEndpoint, step.want)
			if _, err := os.Stat(l.path); errors.Is(err, fs.ErrNotExist) != (step.want == "") {
				t.Errorf("the file: %v", err)
			}
		})
	}
}

func TestLongListIsCut(t *testing.T) {
	var members []string
	for i := range 1000 {
		members = append(members, fmt.Sprintf("r%d=r:%d", i, i+1))
	}
	dir := t.TempDir()
	startIn(t, dir, firstEndpoint).update(listOf(members...))
	if got := len(startIn(t, dir, firstEndpoint).addresses(firstEndpoint)); got != note.MaxReplicas {
		t.Errorf("%d addresses are kept", got)
	}
}

func TestAnotherEndpointDiscardsTheListForGood(t *testing.T) {
	for name, change := range map[string]func(dir string, running *replicaCache){
		"at a start":     func(dir string, _ *replicaCache) { startIn(t, dir, "https://other:1") },
		"by a reference": func(_ string, running *replicaCache) { wantAddresses(t, running, "https://other:1", "") },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			l := startIn(t, dir, firstEndpoint)
			l.update(listOf("b=b:1"))
			change(dir, l)
			wantAddresses(t, startIn(t, dir, firstEndpoint), firstEndpoint, "")
		})
	}
}

func TestSidecarAtASocketDialsNoHost(t *testing.T) {
	const socket = "unix:///run/slim-cp.sock"
	l := startIn(t, t.TempDir(), socket)
	l.update(listOf("b=b:1"))
	wantAddresses(t, l, socket, "")
}

func TestDamagedListIsIgnoredAndReplaced(t *testing.T) {
	with := func(text string) func(string) error {
		return func(path string) error { return os.WriteFile(path, []byte(text), 0o600) }
	}
	saved := func(replicas string) string { return `{"endpoint": "https://a:1", "replicas": [` + replicas + `]}` }
	const good = `{"id": "x", "address": "x:1"}`
	for name, damage := range map[string]func(path string) error{
		"empty":         with(""),
		"cut off":       with(saved(good)[:40]),
		"oversized":     with(saved(good) + strings.Repeat(" ", 2<<20)),
		"too many":      with(saved(strings.Repeat(good+",", note.MaxReplicas) + good)),
		"a bad address": with(saved(`{"id": "x", "address": "x"}`)),
		"a pipe":        func(path string) error { return syscall.Mkfifo(path, 0o600) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := damage(filepath.Join(dir, replicasFile)); err != nil {
				t.Fatal(err)
			}
			l := startIn(t, dir, firstEndpoint)
			wantAddresses(t, l, firstEndpoint, "")
			l.update(listOf("b=b:1"))
			wantAddresses(t, startIn(t, dir, firstEndpoint), firstEndpoint, "b:1")
		})
	}
}

func TestListThatCannotBeSavedIsUsedAndSavedLater(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "missing")
	l := startIn(t, dir, firstEndpoint)
	l.update(listOf("b=b:1"))
	wantAddresses(t, l, firstEndpoint, "b:1")
	if got, want := l.retrySave(), l.path+": no such file or directory"; got != want {
		t.Errorf("the failure is %q, want %q", got, want)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if got := l.retrySave(); got != "" {
		t.Errorf("the failure stays: %s", got)
	}
	wantAddresses(t, startIn(t, dir, firstEndpoint), firstEndpoint, "b:1")
}
