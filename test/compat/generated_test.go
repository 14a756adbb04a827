//go:build compat

package compat_test

import (
	"crypto/tls"
	"crypto/x509"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/internal/input"
	"github.com/slim-cp/slim-cp/test/compat/joined"
	"github.com/slim-cp/slim-cp/test/process"
)

// generatedDir is a second cluster in an archive, from schema 7 on. It has the directory of "config
// generate", the data and a snapshot of its one replica, and the files of two sites that were linked.
const (
	generatedDir  = "generated"
	clusterDir    = "cluster"
	replicaFolder = clusterDir + "/replicas/localhost"
	hubSite       = "hub"
	diallingSite  = "site-1"

	// The sites' files have these in place of the folder and the replica's port.
	storedDir, storedSouthbound = "@HERE@", "localhost:20131"
)

var (
	// renewable matches the certificates and keys of replicas and operators.
	renewable = regexp.MustCompile(`/(server|cluster|operator)\.(pem|key)$`)
	// derived matches what "config generate" keeps up to date. alice's contexts.yaml has an edit, so it must stay.
	derived    = regexp.MustCompile(`^inventory\.json$|/slim-cp\.yaml$|/admin/contexts\.yaml$`)
	storedPort = regexp.MustCompile(`:201\d\d"`)
)

// wantGenerated renews the directory, and runs its replica and its sites. The replica starts on the
// stored data, or else restores the snapshot.
func wantGenerated(t *testing.T, archive string, restores bool) {
	t.Helper()
	dir := t.TempDir()
	tar(t, "-xzf", archive, "-C", dir)
	dir = filepath.Join(dir, generatedDir)
	wantRenewed(t, filepath.Join(dir, clusterDir))
	if restores {
		must(t, os.RemoveAll(filepath.Join(dir, dataDir)))
	}
	r := startGenerated(t, dir)
	operate := func(operator string, args ...string) {
		t.Helper()
		mustRun(t, []string{"SLIM_CP_CONTEXT=" + operator, "SLIM_CP_CONTEXTS_FILE=" + filepath.Join(dir, clusterDir, "operators", operator, contextsFile)},
			append(args, "--server", r.Northbound)...)
	}
	operate("alice", "segment", "list")
	if restores {
		operate("admin", "snapshot", "restore", "--force", filepath.Join(dir, snapshotFile))
	}
	wantLinkKeys(t, r, dir)
}

func mustRun(t *testing.T, env []string, args ...string) {
	t.Helper()
	if code, _, stderr := process.Run(t, process.Spec{Name: "slim-cp", Path: present(t).Path("slim-cp"), Args: args, Env: env}, commandTime); code != 0 {
		t.Fatalf("slim-cp %v: exit code %d: %s", args, code, stderr)
	}
}

// wantRenewed lets the directory gain files. Its CAs, its key and its edits must stay as they are.
func wantRenewed(t *testing.T, dir string) {
	t.Helper()
	before := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			before[name] = read(t, dir, name)
		}
		return err
	}))
	hosts := func() []string {
		certificates, err := input.ReadCertificates(t.Context(), filepath.Join(dir, "..", replicaFolder, "server.pem"))
		must(t, err)
		return slices.Sorted(slices.Values(certificates[0].DNSNames))
	}
	served := hosts()
	mustRun(t, nil, "config", "generate", "--renew", "--dir", dir)
	for name, content := range before {
		if changed := read(t, dir, name) != content; changed != renewable.MatchString(name) && !derived.MatchString(name) {
			t.Errorf("the renewal has changed %s: %t", name, changed)
		}
	}
	if now := hosts(); !slices.Equal(now, served) {
		t.Errorf("the replica's certificate is for %v, and was for %v", now, served)
	}
}

// startGenerated runs the replica's folder with its paths and ports moved.
func startGenerated(t *testing.T, dir string) *process.Replica {
	t.Helper()
	r := process.NewMember(t, present(t), process.Member{Name: "localhost"})
	folder := filepath.Join(dir, replicaFolder)
	_, clusterPort, _ := net.SplitHostPort(r.Cluster)
	write(t, "", r.Config(), quickStop+strings.NewReplacer(
		"/etc/slim-cp", folder, "/var/lib/slim-cp", filepath.Join(dir, dataDir), "localhost:50053", "localhost:"+clusterPort,
		"0.0.0.0:50051", r.Northbound, "0.0.0.0:50052", r.Southbound, "0.0.0.0:50053", r.Cluster, "0.0.0.0:50054", r.Admin,
	).Replace(read(t, folder, "slim-cp.yaml")))
	r.Launch(t)
	r.WaitStdout(t, process.StartedLine, commandTime)
	for _, address := range []*string{&r.Northbound, &r.Southbound} { // The certificate is for that name.
		*address = strings.Replace(*address, "127.0.0.1", "localhost", 1)
	}
	return r
}

// wantLinkKeys starts both sites without their files for links. Each must make the key that it had,
// and be told that of the other, since sites are upgraded one by one.
func wantLinkKeys(t *testing.T, r *process.Replica, dir string) {
	t.Helper()
	sites, ports, keys := joined.New(), map[string]string{}, map[string]string{}
	stored := dialler(t, filepath.Join(dir, diallingSite))
	for _, name := range []string{hubSite, diallingSite} {
		files := filepath.Join(dir, name)
		moveSite(t, files, strings.NewReplacer(storedDir, dir, storedSouthbound, r.Southbound, `listen: ":`, `listen: "127.0.0.1:`))
		for _, port := range storedPort.FindAllString(read(t, files, "node.yaml"), -1) {
			if ports[port] == "" {
				ports[port] = strings.TrimPrefix(freeAddress(t), "127.0.0.1") + `"`
				moveSite(t, files, strings.NewReplacer(port, ports[port]))
			}
		}
		keys[name] = read(t, files, "sidecar/link.key")
		for _, file := range []string{"link.key", "link.pem", "neighbours.pem"} {
			must(t, os.Remove(filepath.Join(files, "sidecar", file)))
		}
	}
	hub := sites.Start(t, present(t), filepath.Join(dir, hubSite))
	sites.Start(t, present(t), filepath.Join(dir, diallingSite))
	for name, key := range keys {
		eventually(t, "the same link key at "+name, func() bool {
			made, _ := os.ReadFile(filepath.Join(dir, name, "sidecar", "link.key")) // It may not be there yet.
			return string(made) == key
		})
	}
	eventually(t, "the hub to admit the stored files of its neighbour", func() bool { return isAdmitted(t, hub.External, stored) })
	eventually(t, "the hub to admit the new files of its neighbour", func() bool {
		return isAdmitted(t, hub.External, dialler(t, filepath.Join(dir, diallingSite)))
	})
}

// dialler returns the settings with which the node of a site dials. They are empty while it lacks a file.
func dialler(t *testing.T, files string) *tls.Config {
	t.Helper()
	path := func(name string) string { return filepath.Join(files, "sidecar", name) }
	config := &tls.Config{RootCAs: x509.NewCertPool(), NextProtos: []string{"h2"}}
	if neighbours, err := os.ReadFile(path("neighbours.pem")); err == nil {
		config.RootCAs.AppendCertsFromPEM(neighbours)
	}
	if pair, err := tls.LoadX509KeyPair(path("link.pem"), path("link.key")); err == nil {
		config.Certificates = []tls.Certificate{pair}
	}
	return config
}

// isAdmitted reports whether a connection reaches the hub's node, which speaks first in HTTP/2.
func isAdmitted(t *testing.T, address string, config *tls.Config) bool {
	t.Helper()
	conn, err := (&tls.Dialer{NetDialer: &net.Dialer{Timeout: commandTime}, Config: config}).DialContext(t.Context(), "tcp", address)
	if err != nil {
		return false
	}
	defer conn.Close()
	must(t, conn.SetReadDeadline(time.Now().Add(commandTime)))
	_, err = conn.Read(make([]byte, 1))
	return err == nil
}
