package bucket_test

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/server/backup/bucket"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/s3stub"
)

func accessTo(stub *s3stub.Storage) config.S3 {
	return config.S3{Endpoint: stub.URL, AccessKeyID: s3stub.KeyID + "\n", SecretAccessKey: s3stub.Secret + "\n"}
}

func open(t *testing.T, access bucket.Access) *bucket.Storage {
	t.Helper()
	storage, err := bucket.Open(t.Context(), access)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(storage.Close)
	return storage
}

func started(t *testing.T) (*s3stub.Storage, *bucket.Storage) {
	stub := s3stub.New(t)
	stub.Start()
	return stub, open(t, bucket.ForReplica(accessTo(stub)))
}

func urlOf(path, content string, index uint64) string {
	return bucket.ObjectURL(path, []byte(content), fsm.SnapshotInfo{ClusterID: "c", Generation: 1, Index: index}, bucket.Origin{ReplicaID: "cp-1", At: time.Now()})
}

func TestAListHasOnlyTheUploadsBelowItsPath(t *testing.T) {
	stub, storage := started(t)
	var want []string
	for index := range uint64(7) {
		content := fmt.Sprint("state ", index)
		want = append(want, urlOf("s3://backups/prod/", content, index))
		if err := storage.Put(t.Context(), want[index], []byte(content)); err != nil {
			t.Fatal(err)
		}
	}
	for _, other := range []string{
		urlOf("s3://backups/prod-2", "", 9), "s3://backups/prod/by-hand/state.snapshot", "s3://backups/prod/raft.snap",
	} {
		stub.Store(other, []byte("other"), time.Now())
	}
	objects, err := storage.List(t.Context(), "s3://backups/prod", false)
	isWanted := func(object bucket.Object, url string) bool {
		return object.URL == url && object.Size == 7 && !object.Stored.IsZero()
	}
	if err != nil || !slices.EqualFunc(objects, want, isWanted) {
		t.Errorf("listed %+v, %v; want %v", objects, err, want)
	}
	for url, count := range map[string]int{"s3://backups": 8, want[2]: 1, "s3://backups/pro": 0} {
		if objects, err := storage.List(t.Context(), url, false); err != nil || len(objects) != count {
			t.Errorf("%s has %d objects, %v; want %d", url, len(objects), err, count)
		}
	}
	for url, want := range map[string]string{want[3]: "state 3", "s3://backups/prod/by-hand/state.snapshot": "other"} {
		if content, err := get(t, storage, url); err != nil || string(content) != want {
			t.Errorf("%s has %q, %v", url, content, err)
		}
	}
	stub.Store(want[3], []byte("state 4"), time.Now())
	if _, err := get(t, storage, want[3]); !errors.Is(err, bucket.ErrDamaged) {
		t.Errorf("a changed object gives %v", err)
	}
}

func TestAnUploadHasTheChecksumThatObjectLockNeeds(t *testing.T) {
	stub, storage := started(t)
	stub.Override(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Content-Md5") == "ntOeLqkxWGtqmFppQu9XPg==" {
			w.Header().Set("ETag", "1")
		}
	})
	if err := storage.Put(t.Context(), urlOf("s3://backups", "state", 1), []byte("state")); err != nil {
		t.Error(err)
	}
}

func TestAnErrorHasTheReasonOnOneLineAndNoKey(t *testing.T) {
	stub, storage := started(t)
	for want, handler := range map[string]http.HandlerFunc{
		"AccessDenied: not for (hidden) with (hidden)": func(w http.ResponseWriter, _ *http.Request) {
			s3stub.Refuse(w, http.StatusForbidden, "AccessDenied", "not for "+s3stub.KeyID+"\n with "+s3stub.Secret)
		},
		"502 Bad Gateway": func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, strings.Repeat("\xff<p>\n", 1000), http.StatusBadGateway)
		},
		"no S3 storage": func(http.ResponseWriter, *http.Request) {},
	} {
		stub.Override(handler)
		err := storage.Put(t.Context(), urlOf("s3://backups", "state", 1), []byte("state"))
		if err == nil || !strings.Contains(err.Error(), want) || len(err.Error()) > 610 || strings.Contains(err.Error(), "\n") {
			t.Errorf("got %q, want %q", err, want)
		}
	}
}

func TestAStorageThatHangsOrNeverEndsIsAnError(t *testing.T) {
	stub, storage := started(t)
	stub.Override(func(w http.ResponseWriter, _ *http.Request) {
		_, err := io.WriteString(w, "<ListBucketResult><Name>")
		for i := 0; i < 1024 && err == nil; i++ {
			_, err = io.WriteString(w, strings.Repeat("x", 64<<10))
		}
	})
	if _, err := storage.List(t.Context(), "s3://backups", false); err == nil || !strings.Contains(err.Error(), "too large") {
		t.Errorf("a list without an end gives %v", err)
	}
	stub.Override(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	for range 2 { // The second list begins too late, which the library takes for an empty one.
		if _, err := storage.List(ctx, "s3://backups", false); err == nil || !strings.Contains(err.Error(), "not answered in time") {
			t.Errorf("a storage that hangs gives %v", err)
		}
	}
}

func TestTheStorageNeedsACertificateOfTheNamedCA(t *testing.T) {
	stub := s3stub.New(t)
	stub.StartTLS()
	settings := accessTo(stub)
	_, err := open(t, bucket.ForReplica(settings)).List(t.Context(), "s3://backups", false)
	if err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("without the CA: %v", err)
	}
	settings.CAFile = filepath.Join(t.TempDir(), "ca.pem")
	if _, err := bucket.Open(t.Context(), bucket.ForReplica(settings)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without the CA's file: %v", err)
	}
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: stub.Certificate().Raw})
	if err := os.WriteFile(settings.CAFile, authority, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := open(t, bucket.ForReplica(settings)).List(t.Context(), "s3://backups", false); err != nil {
		t.Error(err)
	}
}

func TestAListIsInTheOrderOfStoring(t *testing.T) {
	stub, storage := started(t)
	first, second := urlOf("s3://backups", "", 2), urlOf("s3://backups", "", 1)
	stub.Store(first, nil, time.Now().Add(-time.Hour))
	stub.Store(second, nil, time.Now())
	if objects, err := storage.List(t.Context(), "s3://backups", false); err != nil || len(objects) != 2 || objects[0].URL != first {
		t.Errorf("listed %+v, %v", objects, err)
	}
}

func TestACommandTakesItsKeyFromTheEnvironmentAndDownloadsALargeObject(t *testing.T) {
	stub, _ := started(t)
	stub.SetEnvironment(t)
	const url, size = "s3://backups/large.snapshot", 17 << 20 // more than any other answer may have
	stub.Store(url, make([]byte, size), time.Now())
	if content, err := get(t, open(t, bucket.ForCommand(config.S3{})), url); err != nil || len(content) != size {
		t.Errorf("got %d bytes, %v", len(content), err)
	}
}

func get(t *testing.T, storage *bucket.Storage, url string) ([]byte, error) {
	body, err := storage.Get(t.Context(), url)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(body)
}

func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("got %v, want %q", err, part)
		}
	}
}

func TestAWebPageIsNoStorage(t *testing.T) {
	stub, storage := started(t)
	for _, page := range []struct{ tag, body string }{{`"1"`, "<html></html>"}, {`"1"`, "{}"}, {`W/"0"`, ""}} {
		stub.Override(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("ETag", page.tag)
			fmt.Fprint(w, page.body)
		})
		_, err := storage.List(t.Context(), "s3://backups", false)
		wantError(t, err, "no S3 storage")
		wantError(t, storage.Put(t.Context(), "s3://backups/a", []byte("state")), "no S3 storage")
	}
}

// The host 127.0.0.1 begins with the name of the bucket 127.0.
func TestAnEndpointThatNamesTheBucketIsReported(t *testing.T) {
	stub, storage := started(t)
	if wantError(t, storage.Put(t.Context(), "s3://127.0/a", []byte("state")), "take the name out of the endpoint"); len(stub.Objects()) != 1 {
		t.Error("the state is not stored")
	}
	_, err := get(t, storage, "s3://127.0/b")
	wantError(t, err, "NoSuchKey", "take the name out of the endpoint")
	settings := accessTo(stub)
	settings.Addressing = "path"
	must.Succeed(t, open(t, bucket.ForReplica(settings)).Put(t.Context(), "s3://127.0/a", []byte("state")))
}

func TestARequestFollowsTheRegionOfTheAnswer(t *testing.T) {
	stub, _ := started(t)
	stub.Store("s3://backups/a", []byte("state"), time.Now())
	stub.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/") {
			return false
		}
		w.Header().Set("X-Amz-Bucket-Region", "eu-west-1")
		s3stub.Refuse(w, http.StatusMovedPermanently, "PermanentRedirect", "elsewhere")
		return true
	})
	access := bucket.ForReplica(accessTo(stub))
	must.Succeed(t, open(t, access).Put(t.Context(), "s3://backups/b", []byte("state")))
	must.Value(open(t, access).List(t.Context(), "s3://backups", false))
	must.Value(get(t, open(t, access), "s3://backups/a"))
}

func TestAnUploadAsksForTheEncryptionOfItsSettings(t *testing.T) {
	stub, _ := started(t)
	asked := make(chan string, 1)
	stub.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		asked <- r.Header.Get("X-Amz-Server-Side-Encryption") + r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id")
		return false
	})
	for _, c := range [][2]string{{"", ""}, {"AES256", ""}, {"aws:kms", ""}, {"aws:kms", "alias/backups"}} {
		settings := accessTo(stub)
		settings.ServerSideEncryption, settings.KMSKeyID = c[0], c[1]
		must.Succeed(t, open(t, bucket.ForReplica(settings)).Put(t.Context(), "s3://backups/a", []byte("state")))
		if got := <-asked; got != c[0]+c[1] {
			t.Errorf("%v asks for %q", c, got)
		}
	}
}

func TestAReadIsRepeatedIfTheStorageAsksForThat(t *testing.T) {
	stub, storage := started(t)
	var requests atomic.Int32
	stub.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if requests.Add(1) == 3 {
			return false
		}
		if r.URL.Query().Get("prefix") == "later/" {
			w.Header().Set("Retry-After", "30")
		}
		s3stub.Refuse(w, http.StatusServiceUnavailable, "SlowDown", "not so fast")
		return true
	})
	must.Value(storage.List(t.Context(), "s3://backups", false))
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	_, err := storage.List(ctx, "s3://backups/later", false)
	wantError(t, err, "SlowDown")
	if wantError(t, storage.Put(ctx, "s3://backups/a", nil), "SlowDown"); requests.Load() != 5 {
		t.Errorf("%d requests", requests.Load())
	}
}

func TestALongDenialKeepsItsEnd(t *testing.T) {
	stub, storage := started(t)
	stub.Override(func(w http.ResponseWriter, _ *http.Request) {
		s3stub.Refuse(w, http.StatusForbidden, "AccessDenied", "User: "+strings.Repeat("long/", 400)+" in a service control policy")
	})
	wantError(t, storage.Put(t.Context(), "s3://backups/a", nil), "AccessDenied: User", "in a service control policy")
}

func TestAnObjectOverTheLimitIsNotDownloaded(t *testing.T) {
	stub, storage := started(t)
	stub.Override(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", fmt.Sprint(4<<30+1))
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
	})
	_, err := get(t, storage, "s3://backups/a")
	wantError(t, err, "larger than 4 GiB")
}
