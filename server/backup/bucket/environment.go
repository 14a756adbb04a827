package bucket

import (
	"bytes"
	"cmp"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go/logging"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

// machineRegionTimeout bounds the request for an EC2 machine's region. The metadata service answers within milliseconds.
const machineRegionTimeout = time.Second

// errPlatform ends the library's search for a key where it would ask a cloud's metadata address.
var errPlatform = errors.New("the role of a pod or a machine needs a replica's file with platform_identity: true")

// noPlatform takes the place of the library's clients of the metadata addresses.
type noPlatform struct{}

func (noPlatform) Do(*http.Request) (*http.Response, error) { return nil, errPlatform }

func (noPlatform) GetMetadata(context.Context, *imds.GetMetadataInput, ...func(*imds.Options)) (*imds.GetMetadataOutput, error) {
	return nil, errPlatform
}

// roleClient assumes a role at the endpoint for all services, as Amazon's command line does. The library
// makes its own client before it has read that endpoint, and would ask Amazon.
type roleClient struct {
	withKey     stscreds.AssumeRoleAPIClient
	withToken   stscreds.AssumeRoleWithWebIdentityAPIClient
	environment *aws.Config
}

func (c roleClient) setEndpoint(o *sts.Options) {
	o.BaseEndpoint = cmp.Or(o.BaseEndpoint, c.environment.BaseEndpoint)
}

func (c roleClient) AssumeRole(ctx context.Context, role *sts.AssumeRoleInput, options ...func(*sts.Options)) (*sts.AssumeRoleOutput, error) {
	return c.withKey.AssumeRole(ctx, role, append(options, c.setEndpoint)...)
}

func (c roleClient) AssumeRoleWithWebIdentity(
	ctx context.Context, role *sts.AssumeRoleWithWebIdentityInput, options ...func(*sts.Options),
) (*sts.AssumeRoleWithWebIdentityOutput, error) {
	return c.withToken.AssumeRoleWithWebIdentity(ctx, role, append(options, c.setEndpoint)...)
}

// loadEnvironment lets Amazon's library read its variables and profiles.
func loadEnvironment(ctx context.Context, settings config.S3) (aws.Config, error) {
	keys := cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), awsconfig.DefaultSharedCredentialsFilename())
	return loadWithFiles(ctx, settings, profilesPath(), keys)
}

func profilesPath() string {
	return cmp.Or(os.Getenv("AWS_CONFIG_FILE"), awsconfig.DefaultSharedConfigFilename())
}

func loadWithFiles(ctx context.Context, settings config.S3, profiles, keys string) (loaded aws.Config, err error) {
	profiles, removeCopy, err := readableProfiles(ctx, profiles)
	if err != nil {
		return aws.Config{}, err
	}
	defer removeCopy()
	keys, removeCopy, err = readableProfiles(ctx, keys)
	if err != nil {
		return aws.Config{}, err
	}
	defer removeCopy()
	authorities, err := environmentAuthorities(ctx)
	if err != nil {
		return aws.Config{}, err
	}
	return awsconfig.LoadDefaultConfig(ctx, func(o *awsconfig.LoadOptions) error {
		o.SharedConfigFiles, o.SharedCredentialsFiles, o.CustomCABundle = []string{profiles}, []string{keys}, authorities
		o.Region, o.DefaultRegion, o.Logger = regionOf(settings), defaultRegion, logging.Nop{}
		o.DefaultsModeOptions.Mode = aws.DefaultsModeStandard // The mode "auto" asks the metadata address.
		o.APIOptions = []func(*middleware.Stack) error{boundAnswers}
		o.AssumeRoleCredentialOptions = func(role *stscreds.AssumeRoleOptions) {
			role.TokenProvider, role.Client = askForMFACode, roleClient{withKey: role.Client, environment: &loaded}
		}
		o.WebIdentityRoleCredentialOptions = func(role *stscreds.WebIdentityRoleOptions) {
			if role.Client != nil { // The library first asks whether the options bring a client.
				role.Client = roleClient{withToken: role.Client, environment: &loaded}
			}
		}
		if !settings.PlatformIdentity {
			o.EC2RoleCredentialOptions = func(machine *ec2rolecreds.Options) { machine.Client = noPlatform{} }
			o.EndpointCredentialOptions = func(pod *endpointcreds.Options) { pod.HTTPClient, pod.Retryer = noPlatform{}, aws.NopRetryer{} }
		}
		return nil
	})
}

// quotedCommand matches a credential_process that begins and ends with the same kind of quote.
var quotedCommand = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?im)^([ \t]*credential_process[ \t]*=[ \t]*)(".*"|'.*')[ \t\r]*$`)
})

// readableProfiles returns the path of a file of profiles, or of a private copy if the library would misread it.
// The library reads only paths. It overlooks the profile after a byte order mark, and takes the outer quotes
// from a command such as "my tool" "my vault".
func readableProfiles(ctx context.Context, path string) (readable string, removeCopy func(), err error) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return path, func() {}, nil //nolint:nilerr // The library takes a missing file for an empty one.
	}
	content, err := input.Read(ctx, path, input.Settings)
	if err != nil {
		return "", nil, err
	}
	decoded, err := input.DecodeCredential(content)
	if decoded = quotedCommand().ReplaceAll(decoded, []byte(`$1"$2"`)); err != nil || bytes.Equal(decoded, content) {
		return path, func() {}, err
	}
	file, err := os.CreateTemp("", "slim-cp-profiles-")
	if err != nil {
		return "", nil, err
	}
	removeCopy = func() { _ = os.Remove(file.Name()) }
	_, err = file.Write(decoded)
	if err = errors.Join(err, file.Close()); err != nil {
		removeCopy()
	}
	return file.Name(), removeCopy, err
}

// environmentAuthorities returns the CAs of AWS_CA_BUNDLE as plain PEM, or nil if it is not set.
func environmentAuthorities(ctx context.Context) (io.Reader, error) {
	path := os.Getenv("AWS_CA_BUNDLE")
	if path == "" {
		return nil, nil //nolint:nilnil // The library takes nil for none.
	}
	authorities, err := input.ReadCertificates(ctx, path)
	if len(authorities) == 0 {
		return nil, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
	}
	var text []byte
	for _, authority := range authorities {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: authority.Raw})...)
	}
	return bytes.NewReader(text), nil
}

// boundAnswers bounds what the library reads from the services that hand out keys.
func boundAnswers(stack *middleware.Stack) error {
	bound := func(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler) (middleware.DeserializeOutput, middleware.Metadata, error) {
		out, metadata, err := next.HandleDeserialize(ctx, in)
		if answer, ok := out.RawResponse.(*smithyhttp.Response); ok && answer.Body != nil {
			answer.Body = http.MaxBytesReader(nil, answer.Body, maxAnswerBytes)
		}
		return out, metadata, err
	}
	return stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("BoundAnswers", bound), middleware.After)
}

// askForMFACode asks on standard error. The library's own prompt would become part of a command's output.
func askForMFACode() (code string, err error) {
	fmt.Fprint(os.Stderr, "MFA code of the profile: ")
	if _, err := fmt.Scanln(&code); err != nil {
		return "", fmt.Errorf("the profile needs an MFA code on standard input: %w", err)
	}
	return code, nil
}

// endpointIn returns the endpoint of S3 in the variables, or else in the profile. It returns "" if they have none, or
// say that their endpoints are to be ignored.
func endpointIn(ctx context.Context, environment aws.Config) string {
	if isIgnored, _, _ := awsconfig.GetIgnoreConfiguredEndpoints(ctx, environment.ConfigSources); isIgnored { // It only reads fields.
		return ""
	}
	ofProfile, _, _ := profileIn(environment).GetServiceBaseEndpoint(ctx, "S3") // It only looks into a map.
	return cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), ofProfile, aws.ToString(environment.BaseEndpoint))
}

// regionFor returns the region of the settings, the variables or the profile, or else of the EC2 machine, or else the default.
// It asks the metadata service only if that has just handed out the key, so a machine outside EC2 never waits for it.
func regionFor(ctx context.Context, settings config.S3, environment aws.Config, key aws.Credentials) string {
	named := cmp.Or(regionOf(settings), os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), profileIn(environment).Region)
	if named != "" || key.Source != ec2rolecreds.ProviderName {
		return cmp.Or(named, defaultRegion)
	}
	ctx, cancel := context.WithTimeout(ctx, machineRegionTimeout)
	defer cancel()
	machine, err := imds.NewFromConfig(environment).GetRegion(ctx, nil)
	if err != nil || !config.IsRegion(machine.Region) {
		return defaultRegion // The storage's answer names the bucket's region too.
	}
	return machine.Region
}

func profileIn(environment aws.Config) awsconfig.SharedConfig {
	for _, source := range environment.ConfigSources {
		if profile, ok := source.(awsconfig.SharedConfig); ok {
			return profile
		}
	}
	return awsconfig.SharedConfig{}
}
