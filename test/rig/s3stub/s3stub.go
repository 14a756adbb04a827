package s3stub

import (
	"encoding/xml"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// The only key that a storage accepts at first.
const (
	KeyID  = "id-of-the-key"
	Secret = "secret-of-the-key" //nolint:gosec // It opens only this stub.
)

// pageSize is small, so that most lists have several pages.
const pageSize = 3

// Storage has any bucket that a request names.
type Storage struct {
	*httptest.Server

	mu      sync.Mutex
	objects map[string]object // by BUCKET/KEY
	// intercept reports whether it has answered a request.
	intercept func(http.ResponseWriter, *http.Request) bool
}

type object struct {
	content []byte
	stored  time.Time
}

// New returns a storage that does not serve yet: call Start or StartTLS. It ends with the test.
func New(tb testing.TB) *Storage {
	tb.Helper()
	listener, err := new(net.ListenConfig).Listen(tb.Context(), "tcp", fmt.Sprint("127.0.0.1:", process.FreePort(tb)))
	if err != nil {
		tb.Fatal(err)
	}
	s := &Storage{objects: map[string]object{}}
	server := &http.Server{Handler: http.HandlerFunc(s.serve), ReadHeaderTimeout: time.Minute}
	s.Server = &httptest.Server{Listener: listener, Config: server}
	tb.Cleanup(func() {
		s.CloseClientConnections()
		s.Close()
	})
	return s
}

// SetEnvironment lets the test's commands find the storage, and nothing else.
func (s *Storage) SetEnvironment(tb testing.TB) {
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": s.URL, "AWS_ACCESS_KEY_ID": KeyID, "AWS_SECRET_ACCESS_KEY": Secret,
		"AWS_ENDPOINT_URL_S3": "", "AWS_SESSION_TOKEN": "", "AWS_CA_BUNDLE": "", "AWS_PROFILE": "", "AWS_REGION": "",
		"AWS_SHARED_CREDENTIALS_FILE": "/dev/null", "AWS_CONFIG_FILE": "/dev/null", "AWS_DEFAULT_REGION": "",
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS": "",
	} {
		tb.Setenv(name, value)
	}
}

// Override lets a handler answer all requests, or with nil the storage again.
func (s *Storage) Override(handler http.HandlerFunc) {
	s.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if handler != nil {
			handler(w, r)
		}
		return handler != nil
	})
}

// Intercept shows each request to a function first, which reports whether it has answered.
func (s *Storage) Intercept(intercept func(http.ResponseWriter, *http.Request) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.intercept = intercept
}

// Store stores an object under its URL, as if that had happened at some time.
func (s *Storage) Store(url string, content []byte, stored time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.objects[strings.TrimPrefix(url, "s3://")] = object{content, stored}
}

// Object is a stored object. Its Path is BUCKET/KEY.
type Object struct {
	Path    string
	Content []byte
	Stored  time.Time
}

// Objects returns all objects, the oldest first.
func (s *Storage) Objects() (all []Object) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for path, each := range s.objects {
		all = append(all, Object{path, each.content, each.stored})
	}
	slices.SortFunc(all, func(a, b Object) int { return a.Stored.Compare(b.Stored) })
	return all
}

// Refuse answers with an error in the form of S3.
func Refuse(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	_ = xml.NewEncoder(w).Encode(struct {
		XMLName       xml.Name `xml:"Error"`
		Code, Message string
	}{Code: code, Message: message})
}

func (s *Storage) serve(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	path, intercept := strings.Trim(r.URL.Path, "/"), s.intercept
	found, exists := s.objects[path]
	s.mu.Unlock()
	switch {
	case intercept != nil && intercept(w, r):
	case !strings.Contains(r.Header.Get("Authorization"), "Credential="+KeyID+"/"):
		Refuse(w, http.StatusForbidden, "InvalidAccessKeyId", "no key fits "+r.Header.Get("Authorization"))
	case r.Method == http.MethodPut:
		if content, err := io.ReadAll(r.Body); err == nil {
			s.Store(path, content, time.Now())
			w.Header().Set("ETag", `"no MD5, as under KMS"`)
		}
	case r.URL.Query().Has("list-type"):
		s.list(w, path, r.URL.Query().Get("prefix"), r.URL.Query().Get("continuation-token"))
	case !exists:
		Refuse(w, http.StatusNotFound, "NoSuchKey", "The specified key does not exist.")
	default:
		w.Header().Set("Last-Modified", found.stored.UTC().Format(http.TimeFormat))
		_, _ = w.Write(found.content)
	}
}

func (s *Storage) list(w http.ResponseWriter, bucket, prefix, after string) {
	type entry struct {
		Key          string
		Size         int
		LastModified time.Time
	}
	var page struct {
		XMLName               xml.Name `xml:"ListBucketResult"`
		Contents              []entry
		IsTruncated           bool
		NextContinuationToken string
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, path := range slices.Sorted(maps.Keys(s.objects)) {
		key, isInBucket := strings.CutPrefix(path, bucket+"/")
		switch {
		case !isInBucket || !strings.HasPrefix(key, prefix) || key <= after:
		case len(page.Contents) == pageSize:
			page.IsTruncated = true
		default:
			page.Contents = append(page.Contents, entry{key, len(s.objects[path].content), s.objects[path].stored.Truncate(time.Second)})
			page.NextContinuationToken = key
		}
	}
	_ = xml.NewEncoder(w).Encode(page)
}
