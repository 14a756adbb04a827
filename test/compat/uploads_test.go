//go:build compat

package compat_test

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/s3stub"
)

var uploadsArchive = flag.String("uploads.archive", "", "TestRecordUploads writes this file, with the slim-cp of -store.binaries")

// An archive in testdata/uploads has a data directory with checksums, the facts of its state, and in
// bucketDir the objects that its replica has uploaded, with the times at which they were stored.
const (
	bucketDir = "bucket"
	bucketURL = "s3://backups/prod"
)

const uploadsFleet = timeless + withSecrets + "encryption: {keys: [YSBrZXkgZm9yIHRoZSBzdG9yZWQgdGVzdCBkYXRhLi4=]}\n"

func TestCompatUploads(t *testing.T) {
	archives, err := filepath.Glob("testdata/uploads/*.tar.gz")
	if err != nil || len(archives) == 0 {
		t.Fatalf("no archive of uploads: %v", err)
	}
	for _, archive := range archives {
		t.Run(filepath.Base(archive), func(t *testing.T) {
			dir := t.TempDir()
			tar(t, "-xzf", archive, "-C", dir)
			whole := func(t *testing.T, r *process.Replica) {
				t.Helper()
				wantListed(t, read(t, dir, factsFile), facts(t, r))
				wantSecrets(t, r, secretsIn(filepath.Base(archive)))
			}
			part(t, "data directory", func(t *testing.T) {
				whole(t, process.StartMember(t, present(t), process.Member{Name: "cp-1", DataDir: filepath.Join(dir, dataDir), YAML: uploadsFleet}))
			})
			part(t, "newest object", func(t *testing.T) {
				serveObjects(t, filepath.Join(dir, bucketDir))
				r := process.Form(t, present(t), process.Member{Name: "cp-1", YAML: uploadsFleet})[0]
				r.MustOperate(t, "snapshot", "restore", "--force", bucketURL)
				whole(t, r)
			})
		})
	}
}

// serveObjects starts a storage with the files of a folder, and lets the test's commands find it.
func serveObjects(t *testing.T, folder string) {
	t.Helper()
	storage := s3stub.New(t)
	storage.Start()
	storage.SetEnvironment(t)
	must.Succeed(t, filepath.Walk(folder, func(path string, file os.FileInfo, err error) error {
		if err == nil && !file.IsDir() {
			storage.Store(strings.TrimPrefix(path, folder+"/"), []byte(read(t, "", path)), file.ModTime())
		}
		return err
	}))
}

// TestRecordUploads makes an archive with the binary of a commit. Its newest object is not its first,
// and follows a restore.
func TestRecordUploads(t *testing.T) {
	if *uploadsArchive == "" {
		t.Skip("record.sh runs this")
	}
	dir, storage := t.TempDir(), s3stub.New(t)
	storage.Start()
	storage.SetEnvironment(t)
	r := process.Form(t, process.Binaries(*writer), process.Member{
		Name: "cp-1", DataDir: filepath.Join(dir, dataDir), YAML: uploadsFleet,
		Section: "insecure: true, snapshots: {interval: 1s, s3: {url: " + bucketURL + ", endpoint: " + storage.URL +
			", access_key_id: " + s3stub.KeyID + ", secret_access_key: " + s3stub.Secret + "}}",
	})[0]
	r.MustOperate(t, "group", "add", secretGroups[0], secretOf(secretGroups[0]))
	early := filepath.Join(t.TempDir(), "early")
	r.MustOperate(t, "snapshot", "save", early)
	r.MustOperate(t, "snapshot", "restore", early)
	r.MustOperate(t, "group", "add", secretGroups[1], secretOf(secretGroups[1]))
	r.MustOperate(t, "link", "add", secretGroups[0], secretGroups[1])
	write(t, dir, factsFile, strings.Join(facts(t, r), "\n"))
	changedAt := time.Now()
	eventually(t, "an upload of the last change", func() bool {
		objects := storage.Objects()
		return len(objects) > 0 && objects[len(objects)-1].Stored.Sub(changedAt) > time.Second
	})
	r.Stop(t)
	for _, object := range storage.Objects() {
		path := filepath.Join(dir, bucketDir, object.Path)
		must.Succeed(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must.Succeed(t, os.WriteFile(path, object.Content, 0o600))
		must.Succeed(t, os.Chtimes(path, object.Stored, object.Stored))
	}
	tar(t, "--owner=0", "--group=0", "--sort=name", "-czf", *uploadsArchive, "-C", dir, ".")
}
