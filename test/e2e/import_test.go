//go:build e2e

package e2e_test

import (
	"crypto/sha256"
	"database/sql"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	_ "modernc.org/sqlite" // plays upstream

	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// Upstream's tables in the order in which it introduced them, with some rows.
const (
	nodesSQL    = "create table nodes (id text primary key, domain_name text); insert into nodes values ('n', 'berlin');"
	topologySQL = `
		create table topology_segments (id text primary key, name text unique, created_at bigint);
		create table topology_segment_links (segment_id text, source_domain text, dest_domain text,
			primary key (segment_id, source_domain, dest_domain));
		insert into topology_segments values ('1', 'default', 0), ('2', 'shop', 0);
		insert into topology_segment_links values ('1', 'berlin', 'rome'), ('1', 'rome', 'berlin'),
			('2', 'rome', 'lima'), ('2', 'lima', 'lima'), ('deleted', 'berlin', 'lima');`
	secretsSQL = `
		create table registration_secrets (domain_name text primary key, secret text, created_at bigint);
		insert into registration_secrets values ('berlin', '` + secretPrefix + `berlin', 0);`
	upstreamSQL = nodesSQL + topologySQL + secretsSQL
	allImported = "segments=2 links=2 secrets=1 skipped=1"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func buildReader(t *testing.T) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "make", "-C", "../..", "build-import").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// runningUpstream returns an open database that has all its rows in the write-ahead log.
func runningUpstream(t *testing.T, statements string) (path string, db *sql.DB) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "controlplane.db")
	db, err := sql.Open("sqlite", path)
	noError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	_, err = db.ExecContext(t.Context(), "pragma journal_mode=wal; pragma synchronous=off;"+statements)
	noError(t, err)
	return path, db
}

func stoppedUpstream(t *testing.T, statements string) string {
	t.Helper()
	path, db := runningUpstream(t, statements)
	noError(t, db.Close())
	return path
}

func killedUpstream(t *testing.T, statements string) string {
	t.Helper()
	path, _ := runningUpstream(t, statements)
	dir := t.TempDir()
	noError(t, os.CopyFS(dir, os.DirFS(filepath.Dir(path))))
	return filepath.Join(dir, filepath.Base(path))
}

// databaseFiles returns the contents of a database's files by their suffixes.
func databaseFiles(path string) map[string]string {
	files := map[string]string{}
	for _, suffix := range []string{"", "-wal", "-shm"} {
		if content, err := os.ReadFile(path + suffix); err == nil {
			files[suffix] = string(content)
		}
	}
	return files
}

func sqliteYAML(path string) string {
	return fmt.Sprintf("database: {type: sqlite, path: %q}\n", path)
}

func wantTopology(t *testing.T, r *process.Replica, want string) {
	t.Helper()
	list, err := observer.Dial(t, r.Northbound).API().ListSegments(t.Context(), &controlplanepb.SegmentListRequest{})
	noError(t, err)
	var words []string
	for _, segment := range list.GetSegments() {
		words = append(words, segment.GetName()+":")
		for _, edge := range segment.GetEdges() {
			words = append(words, edge.GetDomainA()+"-"+edge.GetDomainB())
		}
	}
	if got := strings.Join(words, " "); got != want {
		t.Errorf("the topology is %q, want %q", got, want)
	}
}

func wantImportedSecret(t *testing.T, r *process.Replica, works bool) {
	t.Helper()
	if ok, code := register(t, r.Southbound, "berlin", "n", signed(secretPrefix+"berlin", "berlin", "n")); ok != works {
		t.Errorf("a node with the secret of the database: registered %v (%v), want %v", ok, code, works)
	}
}

func wantImportRefused(t *testing.T, r *process.Replica, words ...string) {
	t.Helper()
	if code := r.Wait(t, process.ReplicaStop); code != 1 || !containsAll(lastLine(r.Process), words) || strings.Contains(r.Text(process.Stdout), process.StartedLine) {
		t.Errorf("exit code %d, want 1 and %q in: %s", code, words, lastLine(r.Process))
	}
}

func TestImportDryRun(t *testing.T) {
	buildReader(t)
	running, _ := runningUpstream(t, upstreamSQL)
	withoutLog, truncated, text := killedUpstream(t, upstreamSQL), stoppedUpstream(t, upstreamSQL), writeConfig(t, strings.Repeat("text", 200))
	noError(t, os.Remove(withoutLog+"-wal"))
	noError(t, os.Truncate(truncated, 9000))
	link := filepath.Join(t.TempDir(), "a link?#%.db")
	noError(t, os.Symlink(killedUpstream(t, upstreamSQL), link))
	page, err := os.ReadFile("../../docs/migrate.md")
	noError(t, err)
	_, documented, _ := strings.Cut(string(page), "Would import:")
	documented, _, _ = strings.Cut(documented, "```")
	document := succeed(t, "slim-cp", "import", "--dry-run", "-c", writeConfig(t, sqliteYAML(link)), "-o", "json")
	if !containsAll(document, []string{`"name": "shop"`, `"links": 1`, `"berlin"`}) {
		t.Errorf("as JSON:\n%s", document)
	}
	const endless = "create view topology_segments as with recursive c(id, name) as (select 1, 1 union all select 1, 1 from c) select * from c"
	for name, test := range map[string]struct {
		path string
		code int
		want string
	}{
		"as documented":     {stoppedUpstream(t, upstreamSQL), 0, documented},
		"log behind a link": {link, 0, allImported},
		"in use":            {running, 0, "The database is in use"},
		"before 2026-07-23": {stoppedUpstream(t, strings.ReplaceAll(upstreamSQL, "domain", "group")), 0, allImported},
		"before 2026-07-08": {stoppedUpstream(t, strings.ReplaceAll(nodesSQL+topologySQL, "domain", "group")), 0, "links=2 secrets=0"},
		"before 2026-07-01": {stoppedUpstream(t, nodesSQL), 0, `table "topology_segments": the file is older`},
		"unknown columns":   {stoppedUpstream(t, strings.ReplaceAll(upstreamSQL, "domain", "realm")), 1, "no such column"},
		"not UTF-8":         {stoppedUpstream(t, upstreamSQL+"update registration_secrets set secret = secret || x'ff'"), 1, "UTF-8"},
		"endless view":      {stoppedUpstream(t, endless), 1, "its type is view"},
		"log left behind":   {withoutLog, 1, "-wal"},
		"rows left behind":  {stoppedUpstream(t, upstreamSQL+"delete from topology_segments"), 1, "-wal"},
		"truncated":         {truncated, 1, "malformed"},
		"no database":       {text, 1, "not a database"},
		"no file":           {text + ".absent", 1, "start empty"},
	} {
		code, stdout, stderr := run(t, "slim-cp", "import", "--dry-run", "--config", writeConfig(t, sqliteYAML(test.path)))
		if said := stdout + stderr; code != test.code || !strings.Contains(said, test.want) || strings.Contains(said, secretPrefix) || strings.Count(stderr, "\n") != code {
			t.Errorf("%s: exit code %d, want %d and %q in:\n%s", name, code, test.code, test.want, said)
		}
		if _, err := os.Stat(test.path + ".d"); err == nil {
			t.Errorf("%s: the dry run made a data directory", name)
		}
	}
}

func TestImportHappensOnce(t *testing.T) {
	buildReader(t)
	path, changes := killedUpstream(t, upstreamSQL), filepath.Join(t.TempDir(), "changes")
	files := databaseFiles(path)
	hash := fmt.Sprintf("%x", sha256.Sum256([]byte(files[""]+files["-wal"])))
	r := process.StartReplica(t, binaries, sqliteYAML(path)+encrypted("file", "a")+fmt.Sprintf("audit: {changes_file: %q}\n", changes))
	wantImportedSecret(t, r, true)
	wantTopology(t, r, "default: berlin-rome shop: lima-rome")
	r.WaitLog(t, "imported upstream's database", hash, allImported, "routes")
	r.WaitLog(t, "were not imported", "lima")
	history := r.MustOperate(t, "audit", "list", "-o", "json")
	r.MustOperate(t, "segment", "remove", "shop")
	r.MustOperate(t, "group", "remove", "berlin")
	r.Stop(t)
	wantPrivate(t, path+".d")
	logged, err := os.ReadFile(changes)
	noError(t, err)
	for _, text := range []string{history, string(logged), r.Text(process.Stderr)} {
		if !containsAll(text, []string{path, hash, allImported}) || strings.Contains(text, secretPrefix) {
			t.Errorf("want the import, and no secret, in:\n%s", text)
		}
	}

	r.Start(t)
	r.WaitLog(t, "imported earlier", hash)
	wantImportedSecret(t, r, false)
	wantTopology(t, r, "default: berlin-rome")
	if !maps.Equal(databaseFiles(path), files) {
		t.Error("upstream's files have changed")
	}
}

// Only cp-3 has the database, and cannot import it at first. The others take no nodes, whose
// secrets they lack, until it can.
func TestImportIntoACluster(t *testing.T) {
	buildReader(t)
	path, upstream := runningUpstream(t, upstreamSQL)
	paths := []string{filepath.Join(t.TempDir(), "db"), filepath.Join(t.TempDir(), "db"), path}
	var ports []string
	for range paths {
		ports = append(ports, process.Loopback(process.FreePort(t)))
	}
	var replicas []*process.Replica
	for i, path := range paths {
		replicas = append(replicas, process.StartMember(t, binaries, process.Member{
			Name: fmt.Sprintf("cp-%d", i+1), Cluster: ports[i], DataDir: path + ".d", YAML: sqliteYAML(path) + encrypted("file", "a"),
			Section: fmt.Sprintf("insecure: true, bootstrap_expect: 3, join: [%q, %q, %q]", ports[0], ports[1], ports[2]),
		}))
	}
	wantImportRefused(t, replicas[2], path, "stop upstream")
	for _, r := range replicas[:2] {
		r.WaitLog(t, "waiting: ", "may have a database to import")
	}
	noError(t, upstream.Close())
	replicas[2].Start(t)
	for _, r := range replicas {
		r.WaitLog(t, process.StartedLine)
		wantImportedSecret(t, r, true)
	}

	replicas[0].Stop(t)
	noError(t, os.Rename(stoppedUpstream(t, strings.ReplaceAll(upstreamSQL, "shop", "other")), paths[0]))
	replicas[0].Start(t)
	replicas[0].WaitLog(t, "has imported another one", paths[0])
	wantTopology(t, replicas[0], "default: berlin-rome shop: lima-rome")
}

func TestImportNeedsItsProgram(t *testing.T) {
	buildReader(t)
	alone := process.Binaries(t.TempDir())
	program, err := os.ReadFile(binaries.Path("slim-cp"))
	noError(t, err)
	noError(t, os.WriteFile(alone.Path("slim-cp"), program, 0o700))
	t.Setenv("PATH", "")

	// In config mode nothing is read, and without a file there is nothing to read.
	r := process.StartReplica(t, alone, sqliteYAML(stoppedUpstream(t, upstreamSQL))+"topology: {links: [{group: a, neighbors: [b]}]}\n")
	r.WaitLog(t, "segments=0 links=0 secrets=0", "the configuration file manages the topology")
	path := filepath.Join(t.TempDir(), "db")
	r = process.StartReplica(t, alone, sqliteYAML(path)+encrypted("file", ""))
	r.Stop(t)

	noError(t, os.Rename(stoppedUpstream(t, upstreamSQL), path))
	r.Launch(t)
	wantImportRefused(t, r, path, "slim-cp-import is missing", "make build-import")
	t.Setenv("PATH", string(binaries))
	r.Start(t)
	wantImportedSecret(t, r, true)
}

func TestImportHasLittleMemory(t *testing.T) {
	buildReader(t)
	large := strings.Repeat("hex(zeroblob(id)), ", 50) // 14 MB each
	path := stoppedUpstream(t, "CREATE TABLE topology_segments(id); INSERT INTO topology_segments VALUES (7000000);"+
		"PRAGMA writable_schema = ON; UPDATE sqlite_schema SET sql = 'CREATE TABLE topology_segments(id, name AS (length(max("+large+"0))))' WHERE name = 'topology_segments'")
	if code, _, stderr := run(t, "slim-cp", "import", "--dry-run", "--config", writeConfig(t, sqliteYAML(path))); code != 1 || !strings.Contains(stderr, "out of memory") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}
