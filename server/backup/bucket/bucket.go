package bucket

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

const (
	amazonEndpoint = "https://s3.amazonaws.com"
	// defaultRegion saves the question for a bucket's region, which would need a further right.
	defaultRegion = "us-east-1"
	// maxObjects bounds a list. Five replicas upload so many in eleven years.
	maxObjects = 500_000
)

// ErrDamaged means that an object does not have the content that its name promises.
var ErrDamaged = errors.New("the object is damaged: its content does not have the hash in its name")

// Storage is a client of S3-compatible storage, for one goroutine. Its errors never have a key in them.
type Storage struct {
	settings  config.S3 // with all that the environment and the storage have added
	endpoint  *url.URL
	key       aws.Credentials
	transport *http.Transport
	client    *minio.Core
}

// Open returns a client with the present credentials. The caller must close it.
func Open(ctx context.Context, access Access) (_ *Storage, err error) {
	s := &Storage{}
	if s.settings, s.key, err = access(ctx); err != nil {
		return nil, s.explain(ctx, err)
	}
	if s.endpoint, err = parseEndpoint(cmp.Or(s.settings.Endpoint, amazonEndpoint)); err != nil {
		return nil, err
	}
	if s.transport, err = newTransport(ctx, s.settings.CAFile); err != nil {
		return nil, err
	}
	if err := s.useRegion(cmp.Or(s.settings.Region, defaultRegion)); err != nil {
		return nil, s.explain(ctx, err)
	}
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

// useRegion makes the library's client for a region.
func (s *Storage) useRegion(region string) error {
	lookups := map[string]minio.BucketLookupType{"path": minio.BucketLookupPath, "host": minio.BucketLookupDNS}
	client, err := minio.NewCore(s.endpoint.Host, &minio.Options{
		Creds:  credentials.NewStaticV4(s.key.AccessKeyID, s.key.SecretAccessKey, s.key.SessionToken),
		Secure: s.endpoint.Scheme == "https", Transport: checkedAnswers{s.transport},
		Region: region, BucketLookup: lookups[s.settings.Addressing],
		MaxRetries: 1, // The transport repeats a read, and a replica its upload.
	})
	if err != nil {
		return err
	}
	// The library chooses Amazon's host by the region. A dual-stack host would bypass a private endpoint.
	client.SetS3EnableDualstack(strings.Contains(s.endpoint.Host, ".dualstack."))
	s.client, s.settings.Region = client, region
	return nil
}

// call makes a request for a bucket, and once more if the answer names another region.
func (s *Storage) call(ctx context.Context, bucket string, request func() error) error {
	err := request()
	if region := minio.ToErrorResponse(err).Region; region != s.settings.Region && config.IsRegion(region) {
		if err = s.useRegion(region); err == nil {
			err = request()
		}
	}
	if misnamed := s.settings.CheckEndpoint(bucket); err != nil && misnamed != nil {
		return fmt.Errorf("%w; %w", s.explain(ctx, err), misnamed)
	}
	return s.explain(ctx, err)
}

// Close ends the client's connections.
func (s *Storage) Close() { s.transport.CloseIdleConnections() }

// Put stores a snapshot with a single request. With an endpoint that has the bucket in its host it returns
// an error all the same, since the object is then at another URL.
func (s *Storage) Put(ctx context.Context, url string, content []byte) (err error) {
	bucket, key, _ := splitURL(url)
	// Content-MD5 is the one checksum that all storages know, and object lock demands one.
	options := minio.PutObjectOptions{SendContentMd5: true, DisableMultipart: true, DisableContentSha256: true}
	switch s.settings.ServerSideEncryption {
	case config.EncryptionByStorage:
		options.ServerSideEncryption = encrypt.NewSSE()
	case config.EncryptionByKMS:
		if options.ServerSideEncryption, err = encrypt.NewSSEKMS(s.settings.KMSKeyID, nil); err != nil {
			return err
		}
	}
	err = s.call(ctx, bucket, func() error {
		_, err := s.client.Client.PutObject(ctx, bucket, key, bytes.NewReader(content), int64(len(content)), options)
		return err
	})
	return cmp.Or(err, s.settings.CheckEndpoint(bucket))
}

// List returns the snapshots that replicas have uploaded at or below a URL, in the order in which they
// were stored. It ignores all other objects. With withVersions it lists each version, also of deleted objects.
func (s *Storage) List(ctx context.Context, url string, withVersions bool) (objects []Object, err error) {
	bucket, prefix, _ := splitURL(url)
	if prefix != "" && !IsObjectURL(url) {
		prefix += "/" // so that "prod" does not find "prod-2"
	}
	err = s.call(ctx, bucket, func() error {
		objects = nil
		for found := range s.client.ListObjectsIter(ctx, bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true, WithVersions: withVersions}) {
			if found.Err != nil {
				return found.Err
			}
			if object, ok := parseObject(scheme + bucket + "/" + found.Key); ok {
				object.Size, object.Stored = found.Size, found.LastModified
				if withVersions {
					object.URL += versionMark + found.VersionID
				}
				objects = append(objects, object)
			}
			if len(objects) > maxObjects {
				return fmt.Errorf("more than %d snapshots: name a longer path, or let a lifecycle rule expire the old ones", maxObjects)
			}
		}
		return ctx.Err() // The library ends a list without an error if the context ends between two pages.
	})
	if IsMissing(err) && s.settings.CheckEndpoint(bucket) == nil {
		err = fmt.Errorf("%w; the storage takes the list for an object, so the endpoint seems to be that of one bucket", err)
	}
	if err != nil {
		return nil, err
	}
	slices.SortFunc(objects, compareStored)
	return objects, nil
}

// Get begins the download of an object. If a replica has uploaded it, the reader ends with ErrDamaged
// unless the content fits the name. The caller must close the reader.
func (s *Storage) Get(ctx context.Context, url string) (io.ReadCloser, error) {
	bucket, key, version := splitURL(url)
	object, _ := parseObject(url)
	d := &download{sum: sha256.New(), wantedHash: object.hash, explain: func(err error) error { return s.explain(ctx, err) }}
	var found minio.ObjectInfo
	err := s.call(ctx, bucket, func() (err error) {
		d.ReadCloser, found, _, err = s.client.GetObject(context.WithValue(ctx, downloadKey{}, true), bucket, key, minio.GetObjectOptions{VersionID: version})
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := input.Snapshot.CheckSize(found.Size); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// download is the content of an object.
type download struct {
	io.ReadCloser
	sum        hash.Hash
	wantedHash string // empty: any
	explain    func(error) error
}

func (d *download) Read(into []byte) (int, error) {
	n, err := d.ReadCloser.Read(into)
	d.sum.Write(into[:n])
	switch {
	case !errors.Is(err, io.EOF):
		return n, d.explain(err)
	case d.wantedHash != "" && shortHash(d.sum.Sum(nil)) != d.wantedHash:
		return n, ErrDamaged
	}
	return n, io.EOF
}
