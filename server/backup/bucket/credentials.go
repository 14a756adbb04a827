package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/slim-cp/slim-cp/internal/config"
)

// Access says where a storage is, and how to prove oneself to it.
type Access struct {
	settings config.S3
	// source is a single one, since the library's chain of sources hides their errors, and then sends
	// unsigned requests.
	source *credentials.Credentials
	// hint says what to do if the source has no credentials.
	hint string
}

// FromConfig returns the access of a replica. It asks the platform only if the settings say so.
func FromConfig(settings config.S3) Access {
	if settings.PlatformIdentity {
		return Access{settings: settings, source: credentials.NewIAM(""), hint: "check the identity of the pod or the machine"}
	}
	key := staticKey(settings.AccessKeyID.Reveal(), settings.SecretAccessKey.Reveal(), "")
	return Access{settings: settings, source: key, hint: "check the key"}
}

// FromEnvironment returns the access of a command, from the variables and the profiles of Amazon's
// tools. It never asks the platform.
func FromEnvironment() Access {
	access := Access{
		settings: config.S3{
			Endpoint: cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL")),
			Region:   cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")),
			CAFile:   os.Getenv("AWS_CA_BUNDLE"),
		},
		source: credentials.NewFileAWSCredentials("", ""),
		hint:   "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE",
	}
	if id, secret := os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY"); id != "" || secret != "" {
		access.source = staticKey(id, secret, os.Getenv("AWS_SESSION_TOKEN"))
	}
	return access
}

// staticKey drops the white space around a key, such as the newline at the end of its file.
func staticKey(id, secret, token string) *credentials.Credentials {
	return credentials.NewStaticV4(strings.TrimSpace(id), strings.TrimSpace(secret), strings.TrimSpace(token))
}

// key returns the present key of the source.
func (a Access) key(ctx context.Context, transport http.RoundTripper) (credentials.Value, error) {
	key, err := a.source.GetWithContext(&credentials.CredContext{Client: &http.Client{Transport: transport}, Context: ctx})
	if err == nil && (key.AccessKeyID == "" || key.SecretAccessKey == "") {
		err = errors.New("a key needs an id and a secret")
	}
	if err != nil {
		return key, fmt.Errorf("no credentials (%w): %s", withoutQuotedLine(err), a.hint)
	}
	return key, nil
}

// withoutQuotedLine replaces the errors in which the parser of profiles quotes a line, which may have a key.
func withoutQuotedLine(err error) error {
	for _, start := range []string{"key-value delimiter not found", "empty key name", "unclosed section", "missing closing key quote"} {
		if strings.HasPrefix(err.Error(), start) {
			return errors.New("a file of AWS profiles has a malformed line: " + start)
		}
	}
	return err
}
