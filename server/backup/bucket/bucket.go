package bucket

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/internal/text/shorten"
)

const (
	amazonEndpoint = "https://s3.amazonaws.com"
	// defaultRegion saves the question for a bucket's region, which would need a further right.
	defaultRegion = "us-east-1"
	// maxObjectBytes is the size of the largest snapshot that a restore accepts.
	maxObjectBytes = 4 << 30
	// maxObjects bounds a list. Five replicas upload so many in eleven years.
	maxObjects = 500_000
	// maxAnswerBytes bounds every answer but an object. A page of a list has about 400 KB.
	maxAnswerBytes = 16 << 20
	// maxReasonBytes bounds the text of a storage's error.
	maxReasonBytes = 300
)

// ErrDamaged means that an object does not have the content that its name promises.
var ErrDamaged = errors.New("the object is damaged: its content does not have the hash in its name")

// Storage is a client of S3-compatible storage. Its errors never have a key in them.
type Storage struct {
	client    *minio.Core
	transport *http.Transport
	key       credentials.Value
}

// Open returns a client with the present credentials. The caller must close it.
func Open(ctx context.Context, access Access) (*Storage, error) {
	endpoint, err := parseEndpoint(cmp.Or(access.settings.Endpoint, amazonEndpoint))
	if err != nil {
		return nil, err
	}
	transport, err := newTransport(ctx, access.settings.CAFile)
	if err != nil {
		return nil, err
	}
	s := &Storage{transport: transport}
	if s.key, err = access.key(ctx, boundedAnswers{transport}); err == nil {
		lookups := map[string]minio.BucketLookupType{"path": minio.BucketLookupPath, "host": minio.BucketLookupDNS}
		s.client, err = minio.NewCore(endpoint.Host, &minio.Options{
			Creds:  credentials.NewStaticV4(s.key.AccessKeyID, s.key.SecretAccessKey, s.key.SessionToken),
			Secure: endpoint.Scheme == "https", Transport: boundedAnswers{transport},
			Region: cmp.Or(access.settings.Region, defaultRegion), BucketLookup: lookups[access.settings.Addressing],
			MaxRetries: 1, // one attempt: the caller reports a failure, and repeats
		})
	}
	if err != nil {
		s.Close()
		return nil, s.explain(ctx, err)
	}
	s.client.SetS3EnableDualstack(false) // Amazon's dual-stack hosts bypass a private endpoint.
	return s, nil
}

func parseEndpoint(text string) (*url.URL, error) {
	endpoint, err := url.Parse(strings.TrimSuffix(text, "/"))
	isHTTP := err == nil && (endpoint.Scheme == "http" || endpoint.Scheme == "https")
	if !isHTTP || *endpoint != (url.URL{Scheme: endpoint.Scheme, Host: endpoint.Host}) {
		return nil, errors.New("the endpoint must be https://HOST[:PORT] or http://HOST[:PORT]")
	}
	return endpoint, nil
}

// newTransport returns the library's transport, which follows HTTPS_PROXY and waits a minute for an answer.
func newTransport(ctx context.Context, caFile string) (*http.Transport, error) {
	transport, err := minio.DefaultTransport(true)
	if err != nil || caFile == "" {
		return transport, err
	}
	authorities, err := input.ReadCertificates(ctx, caFile)
	if len(authorities) == 0 {
		return nil, fmt.Errorf("the CAs of the storage: %w", err)
	}
	transport.TLSClientConfig.RootCAs = input.Pool(authorities)
	return transport, nil
}

// downloadKey marks the context of a request whose answer is an object.
type downloadKey struct{}

// boundedAnswers is a transport that bounds the answers which the library decodes in memory.
type boundedAnswers struct{ http.RoundTripper }

func (b boundedAnswers) RoundTrip(request *http.Request) (*http.Response, error) {
	answer, err := b.RoundTripper.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	limit := int64(maxAnswerBytes)
	if request.Context().Value(downloadKey{}) != nil && answer.StatusCode == http.StatusOK {
		limit = maxObjectBytes
	}
	answer.Body = http.MaxBytesReader(nil, answer.Body, limit)
	return answer, nil
}

// Close ends the client's connections.
func (s *Storage) Close() { s.transport.CloseIdleConnections() }

// Put stores a snapshot with a single request.
func (s *Storage) Put(ctx context.Context, url string, content []byte) error {
	bucket, key := splitURL(url)
	// Content-MD5 is the one checksum that all storages know, and object lock demands one.
	options := minio.PutObjectOptions{SendContentMd5: true, DisableMultipart: true, DisableContentSha256: true}
	stored, err := s.client.Client.PutObject(ctx, bucket, key, bytes.NewReader(content), int64(len(content)), options)
	if err == nil && stored.ETag == "" { // The value is not compared, since it is no MD5 under KMS.
		err = errors.New("the answer has no ETag: the endpoint is no S3 storage")
	}
	return s.explain(ctx, err)
}

// List returns the snapshots that replicas have uploaded at or below a URL, in the order in which they
// were stored. It ignores all other objects.
func (s *Storage) List(ctx context.Context, url string) ([]Object, error) {
	bucket, prefix := splitURL(url)
	if prefix != "" && !IsObjectURL(url) {
		prefix += "/" // so that "prod" does not find "prod-2"
	}
	var objects []Object
	for found := range s.client.ListObjectsIter(ctx, bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		if found.Err != nil {
			return nil, s.explain(ctx, found.Err)
		}
		if object, ok := parseObject(scheme + bucket + "/" + found.Key); ok {
			object.Size, object.Stored = found.Size, found.LastModified
			objects = append(objects, object)
		}
		if len(objects) > maxObjects {
			return nil, fmt.Errorf("more than %d snapshots: name a longer path, or let a lifecycle rule expire the old ones", maxObjects)
		}
	}
	if ctx.Err() != nil { // The library ends a list without an error if the context ends between two pages.
		return nil, s.explain(ctx, ctx.Err())
	}
	slices.SortFunc(objects, compareStored)
	return objects, nil
}

// Get downloads an object. If a replica has uploaded it, Get checks it against its name.
func (s *Storage) Get(ctx context.Context, url string) ([]byte, error) {
	bucket, key := splitURL(url)
	body, _, _, err := s.client.GetObject(context.WithValue(ctx, downloadKey{}, true), bucket, key, minio.GetObjectOptions{})
	if err != nil {
		return nil, s.explain(ctx, err)
	}
	defer body.Close() // It is only read.
	content, err := io.ReadAll(body)
	if err != nil {
		return nil, s.explain(ctx, err)
	}
	if object, ok := parseObject(url); ok && hashOf(content) != object.hash {
		return nil, ErrDamaged
	}
	return content, nil
}

// explain turns an error into one line with the storage's code and reason. It does not wrap the error,
// since a storage may repeat the request's key in it.
func (s *Storage) explain(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return errors.New("the storage has not answered in time")
	}
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // without the request's URL, which would fill the line
	}
	text := err.Error()
	if code := minio.ToErrorResponse(err).Code; code != "" && code != text {
		text = code + ": " + text
	}
	for _, secret := range []string{s.key.SessionToken, s.key.SecretAccessKey, s.key.AccessKeyID} {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "(hidden)")
		}
	}
	return errors.New(shorten.Text(strings.Join(strings.Fields(strings.ToValidUTF8(text, "?")), " "), maxReasonBytes, "..."))
}
