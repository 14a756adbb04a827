//go:build compat

package compat_test

import (
	"crypto/tls"
	"crypto/x509"
	"io/fs"
	"net"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/test/compat/joined"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// generatedDir is a second cluster in an archive, from schema 7 on. It has the directory of "config
// generate", the data and a snapshot of its one replica, and the files of two sites that were linked.
const (
	generatedDir  = "generated"
	clusterDir    = "cluster"
	replicaFolder = clusterDir + "/replicas/localhost"
	hubSite       = "hub"
	diallingSite  = "site-1"
	learntFile    = "sidecar/replicas.json"

	// The sites' files have these in place of the folder and the replica's port.
	storedDir, storedSouthbound = "@HERE@", "localhost:20131"
	// A sidecar that has learnt the replica's address has these two instead.
	storedConfigured, storedLearnt = "localhost:@CONFIGURED@", "localhost:@LEARNT@"
)

var (
	// renewable matches the certificates and keys of replicas and operators.
	renewable = regexp.MustCompile(`/(server|cluster|operator)\.(pem|key)$`)
	// derived matches what "config generate" keeps up to date. alice's contexts.yaml has an edit, so it must stay.
	derived = regexp.MustCompile(`^(inventory\.json|secret\.yaml|values\.yaml)$|/slim-cp\.yaml$|/admin/contexts\.yaml$`)
	// configuration matches the derived files that have the replicas' settings.
	configuration = regexp.MustCompile(`^values\.yaml$|/slim-cp\.yaml$`)
	storedPort    = regexp.MustCompile(`:201\d\d"`)
)

// generated is the running replica of a folder in an archive.
type generated struct {
	*process.Replica
	binaries process.Binaries
	dir      string
}

// wantGenerated renews the directory, and runs its replica and its sites.
func wantGenerated(t *testing.T, archive string, restores bool) {
	t.Helper()
	g := openGenerated(t, archive, generatedDir, restores)
	g.mustOperate(t, "alice", "segment", "list")
	g.wantLinkKeys(t, hubSite)
}

// openGenerated renews the directory in a folder of an archive, from which some operators were removed.
// Its replica then starts on the stored data, or else restores the snapshot.
func openGenerated(t *testing.T, archive, folder string, restores bool, removed ...string) generated {
	t.Helper()
	dir := t.TempDir()
	tar(t, "-xzf", archive, "-C", dir)
	dir = filepath.Join(dir, folder)
	wantRenewed(t, filepath.Join(dir, clusterDir), removed...)
	if restores {
		must.Succeed(t, os.RemoveAll(filepath.Join(dir, dataDir)))
	}
	g := startGenerated(t, present(t), dir)
	if restores {
		g.mustOperate(t, "admin", "snapshot", "restore", "--force", filepath.Join(dir, snapshotFile))
	}
	return g
}

func (g generated) operatorFile(operator, name string) string {
	return filepath.Join(g.dir, clusterDir, "operators", operator, name)
}

// operate runs a command with the folder of an operator.
func (g generated) operate(t *testing.T, operator string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	return process.Run(t, process.Spec{
		Name: "slim-cp", Path: g.binaries.Path("slim-cp"), Args: append(args, "--server", g.Northbound),
		Env: []string{"SLIM_CP_CONTEXT=" + operator, "SLIM_CP_CONTEXTS_FILE=" + g.operatorFile(operator, contextsFile)},
	}, commandTime)
}

func (g generated) mustOperate(t *testing.T, operator string, args ...string) string {
	t.Helper()
	code, stdout, stderr := g.operate(t, operator, args...)
	if code != 0 {
		t.Fatalf("slim-cp %v as %s: exit code %d: %s", args, operator, code, stderr)
	}
	return stdout
}

// wantRenewed lets the directory gain files and settings. Its CAs, its key and its edits must stay as
// they are, and so must the folders of removed operators.
func wantRenewed(t *testing.T, dir string, removed ...string) {
	t.Helper()
	before := map[string]string{}
	must.Succeed(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			before[name] = read(t, dir, name)
		}
		return err
	}))
	served := servedHosts(t, dir)
	renew := process.Spec{Name: "slim-cp", Path: present(t).Path("slim-cp"), Args: []string{"config", "generate", "--renew", "--dir", dir}}
	if code, _, stderr := process.Run(t, renew, commandTime); code != 0 {
		t.Fatalf("the renewal ends with exit code %d: %s", code, stderr)
	}
	for name, content := range before {
		renewed := renewable.MatchString(name) && !slices.Contains(removed, path.Base(path.Dir(name)))
		if changed := read(t, dir, name) != content; changed != renewed && !derived.MatchString(name) {
			t.Errorf("the renewal has changed %s: %t", name, changed)
		}
		if configuration.MatchString(name) {
			wantSettings(t, name, content, read(t, dir, name))
		}
	}
	if now := servedHosts(t, dir); !slices.Equal(now, served) {
		t.Errorf("the replica's certificate is for %v, and was for %v", now, served)
	}
}

// servedHosts returns the names in the certificate of a directory that has one folder for replicas.
func servedHosts(t *testing.T, dir string) []string {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(dir, "replicas", "*", "server.pem")) // The pattern is valid.
	if len(paths) != 1 {
		t.Fatalf("want one certificate of a replica, have %v", paths)
	}
	certificates, err := input.ReadCertificates(t.Context(), paths[0])
	must.Succeed(t, err)
	return slices.Sorted(slices.Values(certificates[0].DNSNames))
}

// wantSettings fails if a renewal has dropped a setting, but for the checksum of the keys.
func wantSettings(t *testing.T, name, before, after string) {
	t.Helper()
	var was, is any
	must.Succeed(t, yaml.Unmarshal([]byte(before), &was))
	must.Succeed(t, yaml.Unmarshal([]byte(after), &is))
	kept := settings("", is)
	for _, setting := range settings("", was) {
		if !slices.Contains(kept, setting) && !strings.Contains(setting, "checksum/keys") {
			t.Errorf("the renewal has taken %s out of %s", setting, name)
		}
	}
}

// startGenerated runs the replica's folder with its paths and ports moved.
func startGenerated(t *testing.T, binaries process.Binaries, dir string) generated {
	t.Helper()
	r := process.NewMember(t, binaries, process.Member{Name: "localhost"})
	folder := filepath.Join(dir, replicaFolder)
	byName := strings.NewReplacer("127.0.0.1", "localhost").Replace // The certificate is for that name.
	write(t, "", r.Config(), quickStop+strings.NewReplacer(
		"/etc/slim-cp", folder, "/run/slim-cp", filepath.Join(dir, "run"), "/var/lib/slim-cp", filepath.Join(dir, dataDir),
		"localhost:50052", byName(r.Southbound), "localhost:50053", byName(r.Cluster),
		"0.0.0.0:50051", r.Northbound, "0.0.0.0:50052", r.Southbound, "0.0.0.0:50053", r.Cluster, "0.0.0.0:50054", r.Admin,
	).Replace(read(t, folder, "slim-cp.yaml")))
	r.Launch(t)
	r.WaitStdout(t, process.StartedLine, commandTime)
	r.Northbound, r.Southbound = byName(r.Northbound), byName(r.Southbound)
	return generated{Replica: r, binaries: binaries, dir: dir}
}

// moveSites gives the sites this folder, this replica and free ports. Nothing listens at the configured
// address of a sidecar that has learnt one, so it can register only by what it has stored.
func (g generated) moveSites(t *testing.T, names ...string) {
	t.Helper()
	moves := []string{storedDir, g.dir, storedSouthbound, g.Southbound, storedLearnt, g.Southbound, storedConfigured, freeAddress(t)}
	var ports []string
	for _, name := range names {
		for _, port := range storedPort.FindAllString(read(t, filepath.Join(g.dir, name), "node.yaml"), -1) {
			ports = append(ports, port, strings.TrimPrefix(freeAddress(t), "127.0.0.1")+`"`) // The first pair for a port counts.
		}
	}
	for _, name := range names {
		files := filepath.Join(g.dir, name)
		// All addresses move in one pass, since a free port can be one that the stored files use.
		moveSite(t, files, strings.NewReplacer(slices.Concat(moves, ports)...))
		moveSite(t, files, strings.NewReplacer(`listen: ":`, `listen: "127.0.0.1:`))
		if learnt, err := os.ReadFile(filepath.Join(files, learntFile)); err == nil {
			write(t, files, learntFile, strings.NewReplacer(moves...).Replace(string(learnt)))
		}
	}
}

// wantLinkKeys starts a hub and the dialling site without their files for links. Each must make the key
// that it had, and be told that of the other, since sites are upgraded one by one.
func (g generated) wantLinkKeys(t *testing.T, hubName string) (hub *joined.Site) {
	t.Helper()
	sites, keys := joined.New(), map[string]string{}
	stored := dialler(t, filepath.Join(g.dir, diallingSite))
	g.moveSites(t, hubName, diallingSite)
	for _, name := range []string{hubName, diallingSite} {
		files := filepath.Join(g.dir, name)
		keys[name] = read(t, files, "sidecar/link.key")
		for _, file := range []string{"link.key", "link.pem", "neighbours.pem"} {
			must.Succeed(t, os.Remove(filepath.Join(files, "sidecar", file)))
		}
	}
	hub = sites.Start(t, present(t), filepath.Join(g.dir, hubName))
	sites.Start(t, present(t), filepath.Join(g.dir, diallingSite))
	for name, key := range keys {
		eventually(t, "the same link key at "+name, func() bool {
			made, _ := os.ReadFile(filepath.Join(g.dir, name, "sidecar", "link.key")) // It may not be there yet.
			return string(made) == key
		})
	}
	eventually(t, "the hub to admit the stored files of its neighbour", func() bool { return isAdmitted(t, hub.External, stored) })
	eventually(t, "the hub to admit the new files of its neighbour", func() bool {
		return isAdmitted(t, hub.External, dialler(t, filepath.Join(g.dir, diallingSite)))
	})
	return hub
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
	must.Succeed(t, conn.SetReadDeadline(time.Now().Add(commandTime)))
	_, err = conn.Read(make([]byte, 1))
	return err == nil
}
