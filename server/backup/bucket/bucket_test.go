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
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/server/backup/bucket"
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
	return stub, open(t, bucket.FromConfig(accessTo(stub)))
}

func urlOf(path, content string, index uint64) string {
	return bucket.ObjectURL(path, []byte(content), fsm.SnapshotInfo{ClusterID: "c", Generation: 1, Index: index}, time.Now(), false)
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
	objects, err := storage.List(t.Context(), "s3://backups/prod")
	isWanted := func(object bucket.Object, url string) bool {
		return object.URL == url && object.Size == 7 && !object.Stored.IsZero()
	}
	if err != nil || !slices.EqualFunc(objects, want, isWanted) {
		t.Errorf("listed %+v, %v; want %v", objects, err, want)
	}
	for url, count := range map[string]int{"s3://backups": 8, want[2]: 1, "s3://backups/pro": 0} {
		if objects, err := storage.List(t.Context(), url); err != nil || len(objects) != count {
			t.Errorf("%s has %d objects, %v; want %d", url, len(objects), err, count)
		}
	}
	for url, want := range map[string]string{want[3]: "state 3", "s3://backups/prod/by-hand/state.snapshot": "other"} {
		if content, err := storage.Get(t.Context(), url); err != nil || string(content) != want {
			t.Errorf("%s has %q, %v", url, content, err)
		}
	}
	stub.Store(want[3], []byte("state 4"), time.Now())
	if _, err := storage.Get(t.Context(), want[3]); !errors.Is(err, bucket.ErrDamaged) {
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
		if err == nil || !strings.Contains(err.Error(), want) || len(err.Error()) > 310 || strings.Contains(err.Error(), "\n") {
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
	if _, err := storage.List(t.Context(), "s3://backups"); err == nil || !strings.Contains(err.Error(), "too large") {
		t.Errorf("a list without an end gives %v", err)
	}
	stub.Override(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	for range 2 { // The second list begins too late, which the library takes for an empty one.
		if _, err := storage.List(ctx, "s3://backups"); err == nil || !strings.Contains(err.Error(), "not answered in time") {
			t.Errorf("a storage that hangs gives %v", err)
		}
	}
}

func TestTheStorageNeedsACertificateOfTheNamedCA(t *testing.T) {
	stub := s3stub.New(t)
	stub.StartTLS()
	settings := accessTo(stub)
	_, err := open(t, bucket.FromConfig(settings)).List(t.Context(), "s3://backups")
	if err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("without the CA: %v", err)
	}
	settings.CAFile = filepath.Join(t.TempDir(), "ca.pem")
	if _, err := bucket.Open(t.Context(), bucket.FromConfig(settings)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without the CA's file: %v", err)
	}
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: stub.Certificate().Raw})
	if err := os.WriteFile(settings.CAFile, authority, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := open(t, bucket.FromConfig(settings)).List(t.Context(), "s3://backups"); err != nil {
		t.Error(err)
	}
}

// The variable takes the place of the metadata address, which no test may ask.
func TestThePlatformIsAskedOnlyIfTheFileSaysSo(t *testing.T) {
	stub, platform := s3stub.New(t), s3stub.New(t)
	stub.Start()
	platform.Start()
	asked := make(chan struct{}, 10)
	platform.Override(func(w http.ResponseWriter, _ *http.Request) {
		asked <- struct{}{}
		fmt.Fprintf(w, `{"AccessKeyId": %q, "SecretAccessKey": "s", "Token": "t", "Expiration": "2999-01-01T00:00:00Z"}`, s3stub.KeyID)
	})
	stub.SetEnvironment(t)
	for name, value := range map[string]string{
		"AWS_CONTAINER_CREDENTIALS_FULL_URI": platform.URL, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "", "AWS_WEB_IDENTITY_TOKEN_FILE": "",
		"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "",
	} {
		t.Setenv(name, value)
	}
	for _, access := range []bucket.Access{bucket.FromEnvironment(), bucket.FromConfig(config.S3{Endpoint: stub.URL})} {
		if _, err := bucket.Open(t.Context(), access); err == nil || !strings.Contains(err.Error(), "no credentials") || len(asked) > 0 {
			t.Errorf("without a key: %v, and the platform was asked %d times", err, len(asked))
		}
	}
	storage := open(t, bucket.FromConfig(config.S3{Endpoint: stub.URL, PlatformIdentity: true}))
	if _, err := storage.List(t.Context(), "s3://backups"); err != nil || len(asked) != 1 {
		t.Errorf("with the platform's identity: %v, and it was asked %d times", err, len(asked))
	}
}

func TestACommandTakesTheKeyOfAProfile(t *testing.T) {
	stub, _ := started(t)
	stub.SetEnvironment(t)
	file := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(file, []byte("[backup]\naws_access_key_id = "+s3stub.KeyID+"\naws_secret_access_key = s\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{
		"AWS_SHARED_CREDENTIALS_FILE": file, "AWS_PROFILE": "backup", "AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "",
	} {
		t.Setenv(name, value)
	}
	if _, err := open(t, bucket.FromEnvironment()).List(t.Context(), "s3://backups"); err != nil {
		t.Error(err)
	}
	for _, endpoint := range []string{"127.0.0.1:9000", "ftp://127.0.0.1", "http://user:password@127.0.0.1", "http://127.0.0.1/backups"} {
		t.Setenv("AWS_ENDPOINT_URL_S3", endpoint)
		if _, err := bucket.Open(t.Context(), bucket.FromEnvironment()); err == nil || !strings.Contains(err.Error(), "HOST[:PORT]") {
			t.Errorf("the endpoint %s gives %v", endpoint, err)
		}
	}
}

func TestAnErrorDoesNotQuoteALineOfTheProfiles(t *testing.T) {
	stub, _ := started(t)
	stub.SetEnvironment(t)
	file := filepath.Join(t.TempDir(), "credentials")
	for name, value := range map[string]string{"AWS_SHARED_CREDENTIALS_FILE": file, "AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""} {
		t.Setenv(name, value)
	}
	for _, line := range []string{
		"aws_secret_access_key %s", "= %s", "[%s", `"aws_secret_access_key = %s`, `aws_secret_access_key = """%s`,
	} {
		if err := os.WriteFile(file, fmt.Appendf(nil, "[default]\n"+line+"\n", s3stub.Secret), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := bucket.Open(t.Context(), bucket.FromEnvironment())
		if err == nil || strings.Contains(err.Error(), s3stub.Secret) || !strings.Contains(err.Error(), "malformed line") {
			t.Errorf("the line %q gives %v", line, err)
		}
	}
}

func TestAListIsInTheOrderOfStoring(t *testing.T) {
	stub, storage := started(t)
	first, second := urlOf("s3://backups", "", 2), urlOf("s3://backups", "", 1)
	stub.Store(first, nil, time.Now().Add(-time.Hour))
	stub.Store(second, nil, time.Now())
	if objects, err := storage.List(t.Context(), "s3://backups"); err != nil || len(objects) != 2 || objects[0].URL != first {
		t.Errorf("listed %+v, %v", objects, err)
	}
}

func TestACommandTakesItsKeyFromTheEnvironmentAndDownloadsALargeObject(t *testing.T) {
	stub, _ := started(t)
	stub.SetEnvironment(t)
	const url, size = "s3://backups/large.snapshot", 17 << 20 // more than any other answer may have
	stub.Store(url, make([]byte, size), time.Now())
	if content, err := open(t, bucket.FromEnvironment()).Get(t.Context(), url); err != nil || len(content) != size {
		t.Errorf("got %d bytes, %v", len(content), err)
	}
}
