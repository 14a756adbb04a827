package bucket

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/slim-cp/slim-cp/internal/text/shorten"
)

// maxReasonBytes bounds the text of a storage's error.
const maxReasonBytes = 600

// requestError is why a request has failed. It wraps nothing, since a storage may repeat the request's key.
type requestError struct {
	code, reason string
	// isBucketHostUnknown is true if DNS does not know the host that has the bucket's name before the endpoint's.
	isBucketHostUnknown bool
}

// addressingCodes are the codes with which storages answer a request that has the bucket's name in the wrong place.
var addressingCodes = []string{minio.NoSuchBucket, "PathStyleDomainForbidden", "SecondLevelDomainForbidden", "VirtualHostDomainRequired"}

func (e *requestError) Error() string { return e.reason }

// IsMissing reports whether an error says that the storage has no object of that name.
func IsMissing(err error) bool { return hasCode(err, minio.NoSuchKey) }

// IsDenied reports whether an error says that the key lacks a right.
func IsDenied(err error) bool { return hasCode(err, minio.AccessDenied) }

// MayBeMisaddressed reports whether a request might succeed with the other addressing.
func MayBeMisaddressed(err error) bool {
	failed, ok := errors.AsType[*requestError](err)
	return ok && (failed.isBucketHostUnknown || slices.Contains(addressingCodes, failed.code))
}

func hasCode(err error, code string) bool {
	failed, ok := errors.AsType[*requestError](err)
	return ok && failed.code == code
}

// explain turns an error into one line with the storage's code and reason. It returns nil for nil.
func (s *Storage) explain(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if failed, ok := err.(*url.Error); ok { //nolint:errorlint // What wraps it has the cause, such as a role.
		err = failed.Err // without the request's URL, which would fill the line
	}
	text, code := err.Error(), minio.ToErrorResponse(err).Code
	switch {
	case code != "" && code != text:
		text = code + ": " + text
	case code == "" && s.client != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		text = "the storage has not answered in time"
	}
	for _, secret := range []string{s.key.SessionToken, s.key.SecretAccessKey, s.key.AccessKeyID} {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "(hidden)")
		}
	}
	// A denial names the user and the object first, and its cause last.
	text = shorten.Middle(strings.Join(strings.Fields(strings.ToValidUTF8(text, "?")), " "), maxReasonBytes)
	if s.client != nil {
		if proxy, _ := s.transport.Proxy(&http.Request{URL: s.endpoint}); proxy != nil {
			text += " (through the proxy " + proxy.Host + ", which may have answered itself)"
		}
	}
	lookup, ok := errors.AsType[*net.DNSError](err)
	isUnknown := ok && lookup.IsNotFound && s.endpoint != nil && strings.HasSuffix(lookup.Name, "."+s.endpoint.Hostname())
	return &requestError{code: code, reason: text, isBucketHostUnknown: isUnknown}
}
