package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/slim-cp/slim-cp/internal/config"
)

// Access returns where a storage is, and the present key for it.
type Access func(context.Context) (config.S3, aws.Credentials, error)

// ForReplica returns the access of a replica. Its file alone says where the state goes, and with which key.
func ForReplica(file config.S3) Access {
	return func(ctx context.Context) (config.S3, aws.Credentials, error) {
		settings := file
		if settings.Region = regionOf(settings); settings.Region != "" && !settings.PlatformIdentity {
			key, err := keyOf(settings)
			return settings, key, err
		}
		environment, err := loadEnvironment(ctx, settings)
		if !settings.PlatformIdentity {
			key, err := keyOf(settings) // A broken profile does not matter, since the storage names its region too.
			settings.Region = regionFor(ctx, settings, environment, key)
			return settings, key, err
		}
		var key aws.Credentials
		if err == nil {
			key, err = retrieve(ctx, environment)
		}
		if err != nil {
			err = fmt.Errorf("no credentials: check the identity of the pod or the machine: %w", err)
		}
		settings.Region = regionFor(ctx, settings, environment, key)
		return settings, key, err
	}
}

// ForCommand returns the access of a command. The variables and profiles of Amazon's tools add what the
// given settings lack. Their key comes first, since that of a replica may only write. So does
// AWS_CA_BUNDLE, since a replica's CAs are on its own machine.
func ForCommand(given config.S3) Access {
	return func(ctx context.Context) (config.S3, aws.Credentials, error) {
		settings := given
		if (os.Getenv("AWS_ACCESS_KEY_ID") == "") != (os.Getenv("AWS_SECRET_ACCESS_KEY") == "") { // The library would go on to a profile.
			return settings, aws.Credentials{}, errors.New("no credentials: set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or neither")
		}
		environment, err := loadEnvironment(ctx, settings)
		if err != nil && os.Getenv("AWS_ACCESS_KEY_ID") != "" && os.Getenv("AWS_PROFILE") == "" { // The default profile is not needed.
			environment, err = loadWithFiles(ctx, settings, os.DevNull, os.DevNull)
		}
		if err != nil {
			return settings, aws.Credentials{}, fmt.Errorf("the settings of Amazon's tools: %w", err)
		}
		settings.Endpoint, settings.CAFile = cmp.Or(settings.Endpoint, endpointIn(ctx, environment)), cmp.Or(os.Getenv("AWS_CA_BUNDLE"), settings.CAFile, profileIn(environment).CustomCABundle)
		if given.Endpoint == "" && given.Addressing == "" { // A profile's addressing is not meant for the endpoint of a replica's file.
			if settings.Addressing, err = addressingOfProfile(ctx, profileIn(environment).Profile, settings.Endpoint); err != nil {
				return settings, aws.Credentials{}, err
			}
		}
		key, err := retrieve(ctx, environment)
		settings.Region = regionFor(ctx, settings, environment, key)
		switch {
		case errors.Is(err, errPlatform) && settings.AccessKeyID != "":
			key, err = keyOf(settings)
		case errors.Is(err, errPlatform):
			err = fmt.Errorf("no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE; %w", errPlatform)
		case err != nil:
			err = fmt.Errorf("no credentials: %w", err)
		}
		return settings, key, err
	}
}

// regionOf returns the region that the settings or their endpoint name, or "".
func regionOf(settings config.S3) string {
	endpoint, err := parseEndpoint(settings.Endpoint)
	if settings.Region != "" || err != nil {
		return settings.Region
	}
	return s3utils.GetRegionFromURL(*endpoint)
}

func keyOf(settings config.S3) (aws.Credentials, error) {
	key := trimmed(aws.Credentials{AccessKeyID: settings.AccessKeyID.Reveal(), SecretAccessKey: settings.SecretAccessKey.Reveal()})
	if !key.HasKeys() {
		return key, errors.New("no credentials: a key needs an id and a secret")
	}
	return key, nil
}

// trimmed drops the white space around a key, such as the newline at the end of its file.
func trimmed(key aws.Credentials) aws.Credentials {
	for _, part := range []*string{&key.AccessKeyID, &key.SecretAccessKey, &key.SessionToken} {
		*part = strings.TrimSpace(*part)
	}
	return key
}

// retrieve returns the key that Amazon's library finds.
func retrieve(ctx context.Context, environment aws.Config) (aws.Credentials, error) {
	key, err := environment.Credentials.Retrieve(ctx)
	// If the library cannot decode what a process has printed, its error quotes all of that, with any key.
	if failed, ok := errors.AsType[*processcreds.ProviderError](err); ok && errors.Unwrap(failed.Err) != nil && !errors.As(failed.Err, new(*exec.ExitError)) {
		err = errors.New("the profile's credential_process has not printed a key as JSON")
	}
	return trimmed(key), err
}
