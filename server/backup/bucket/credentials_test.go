package bucket_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/server/backup/bucket"
	"github.com/slim-cp/slim-cp/test/rig/must"
	"github.com/slim-cp/slim-cp/test/rig/s3stub"
)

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
	for _, access := range []bucket.Access{bucket.ForCommand(config.S3{}), bucket.ForReplica(config.S3{Endpoint: stub.URL})} {
		if _, err := bucket.Open(t.Context(), access); err == nil || !strings.Contains(err.Error(), "no credentials") || len(asked) > 0 {
			t.Errorf("without a key: %v, and the platform was asked %d times", err, len(asked))
		}
	}
	storage := open(t, bucket.ForReplica(config.S3{Endpoint: stub.URL, PlatformIdentity: true}))
	if _, err := storage.List(t.Context(), "s3://backups", false); err != nil || len(asked) != 1 {
		t.Errorf("with the platform's identity: %v, and it was asked %d times", err, len(asked))
	}
}

// If a request ever went to Amazon, it would end at a closed port of this machine. The metadata service is off,
// unless a test puts a mock in its place.
func TestMain(m *testing.M) {
	must.Value(0, errors.Join(os.Setenv("HTTPS_PROXY", "http://127.0.0.1:1"), os.Setenv("NO_PROXY", "127.0.0.0/8")))
	must.Value(0, os.Setenv("AWS_EC2_METADATA_DISABLED", "true"))
	m.Run()
}

// withProfiles leaves a command only a file of profiles.
func withProfiles(t *testing.T, content string) *s3stub.Storage {
	t.Helper()
	stub, _ := started(t)
	stub.SetEnvironment(t)
	file := filepath.Join(t.TempDir(), "config")
	must.Succeed(t, os.WriteFile(file, []byte(content), 0o600))
	for name, value := range map[string]string{"AWS_CONFIG_FILE": file, "AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""} {
		t.Setenv(name, value)
	}
	return stub
}

func TestACommandTakesTheKeyOfAProfile(t *testing.T) {
	const answer = `{"Version": 1, "AccessKeyId": "id", "SecretAccessKey": "a#b"}`
	for _, profile := range []string{
		"[default]\naws_access_key_id = id\naws_secret_access_key = a#b\n",
		"\ufeff[default]\r\nAWS_ACCESS_KEY_ID=id\r\nAWS_SECRET_ACCESS_KEY=a#b",
		"[default]\ncredential_process = echo '" + answer + "'\n",
		"[default]\ncredential_process = 'echo' '" + answer + "'\r\n",
		"[default]\nrole_arn = arn:aws:iam::1:role/r\nsource_profile = own\n[profile own]\naws_access_key_id = own\naws_secret_access_key = s\n",
	} {
		withProfiles(t, profile).Override(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/xml")
			fmt.Fprint(w, "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>id</AccessKeyId><SecretAccessKey>a#b</SecretAccessKey>"+
				"<SessionToken>t</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleResult></AssumeRoleResponse>")
		})
		_, key, err := bucket.ForCommand(config.S3{AccessKeyID: "of-a-replica", SecretAccessKey: "s"})(t.Context())
		if err != nil || key.AccessKeyID != "id" || key.SecretAccessKey != "a#b" {
			t.Errorf("%q gives the key %q, %v", profile, key.AccessKeyID, err)
		}
	}
}

func TestACommandTakesAReplicasKeyIfItHasNoOther(t *testing.T) {
	stub := withProfiles(t, "")
	must.Value(open(t, bucket.ForCommand(accessTo(stub))).List(t.Context(), "s3://backups", false))
	t.Setenv("AWS_ACCESS_KEY_ID", "half")
	_, err := bucket.Open(t.Context(), bucket.ForCommand(accessTo(stub)))
	wantError(t, err, "set both")
}

func TestTheRegionHasItsSourcesInOrder(t *testing.T) {
	withProfiles(t, "[default]\nregion = of-profile\n")
	settings := config.S3{AccessKeyID: "id", SecretAccessKey: "s"}
	want := func(region string) {
		t.Helper()
		for _, access := range []bucket.Access{bucket.ForReplica(settings), bucket.ForCommand(settings)} {
			if found, _, err := access(t.Context()); err != nil || found.Region != region {
				t.Errorf("the region is %q, want %q; %v", found.Region, region, err)
			}
		}
	}
	want("of-profile")
	t.Setenv("AWS_REGION", "of-variable")
	want("of-variable")
	settings.Endpoint = "https://s3.dualstack.eu-west-3.amazonaws.com" // No request is made.
	want("eu-west-3")
	settings.Region = "of-setting"
	want("of-setting")
}

func TestOnlyACommandTakesTheEndpointOfItsEnvironment(t *testing.T) {
	withProfiles(t, "[default]\nendpoint_url = http://127.0.0.2\n")
	t.Setenv("AWS_ENDPOINT_URL", "")
	settings := config.S3{AccessKeyID: "id", SecretAccessKey: "s"}
	ofCommand, _, _ := bucket.ForCommand(settings)(t.Context())
	if ofReplica, _, _ := bucket.ForReplica(settings)(t.Context()); ofCommand.Endpoint != "http://127.0.0.2" || ofReplica.Endpoint != "" {
		t.Errorf("a command has %q, and a replica %q", ofCommand.Endpoint, ofReplica.Endpoint)
	}
	for _, endpoint := range []string{"127.0.0.1:9000", "ftp://127.0.0.1", "http://user:password@127.0.0.1", "http://127.0.0.1/backups"} {
		t.Setenv("AWS_ENDPOINT_URL_S3", endpoint)
		_, err := bucket.Open(t.Context(), bucket.ForCommand(settings))
		wantError(t, err, "HOST[:PORT]")
	}
}

func TestAnErrorDoesNotQuoteTheKeyOfAProfile(t *testing.T) {
	for _, line := range []string{
		"aws_secret_access_key %s", "= %s", "[%s", `aws_secret_access_key = """%s`,
		"credential_process = echo %s", `credential_process = echo '{"Version": "%s"}'`, `credential_process = echo '{"Expiration": "%s"}'`,
	} {
		withProfiles(t, fmt.Sprintf("[default]\n"+line+"\n", s3stub.Secret))
		if _, err := bucket.Open(t.Context(), bucket.ForCommand(config.S3{})); err == nil || strings.Contains(err.Error(), s3stub.Secret) {
			t.Errorf("the line %q gives %v", line, err)
		}
	}
}

func TestAKeyInTheVariablesNeedsNoSoundProfile(t *testing.T) {
	stub := withProfiles(t, "[default]\nrole_arn = r\nsource_profile = gone\n")
	t.Setenv("AWS_ACCESS_KEY_ID", s3stub.KeyID)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s3stub.Secret)
	must.Value(open(t, bucket.ForCommand(config.S3{Endpoint: stub.URL})).List(t.Context(), "s3://backups", false))
}

func TestAPodsTokenGoesToTheEndpointOfTheEnvironment(t *testing.T) {
	withProfiles(t, "a token").Override(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "<R><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>id</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"+
			"<SessionToken>t</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult></R>")
	})
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", os.Getenv("AWS_CONFIG_FILE"))
	t.Setenv("AWS_ROLE_ARN", "arn:aws:iam::1:role/r")
	if _, key, err := bucket.ForReplica(config.S3{PlatformIdentity: true})(t.Context()); err != nil || key.AccessKeyID != "id" {
		t.Errorf("the key is %q, %v", key.AccessKeyID, err)
	}
}

func TestAKeyInTheVariablesIsTrimmed(t *testing.T) {
	withProfiles(t, "")
	t.Setenv("AWS_ACCESS_KEY_ID", "id\n")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "s\r\n")
	t.Setenv("AWS_SESSION_TOKEN", "t\n")
	if _, key, err := bucket.ForCommand(config.S3{})(t.Context()); err != nil || key.AccessKeyID != "id" || key.SecretAccessKey != "s" || key.SessionToken != "t" {
		t.Errorf("the key is %q, %q and %q, %v", key.AccessKeyID, key.SecretAccessKey, key.SessionToken, err)
	}
}

func TestAnErrorHidesASessionToken(t *testing.T) {
	stub, _ := started(t)
	stub.SetEnvironment(t)
	t.Setenv("AWS_SESSION_TOKEN", "of-a-session")
	stub.Override(func(w http.ResponseWriter, r *http.Request) {
		s3stub.Refuse(w, http.StatusForbidden, "ExpiredToken", r.Header.Get("X-Amz-Security-Token")+" has expired")
	})
	_, err := open(t, bucket.ForCommand(config.S3{})).List(t.Context(), "s3://backups", false)
	wantError(t, err, "ExpiredToken: (hidden) has expired")
}

func TestACommandTakesTheAddressingOfItsProfile(t *testing.T) {
	const virtual, named = "s3 =\n  addressing_style = virtual\n", "http://storage.test" // No request is made.
	for _, c := range []struct {
		profiles, profile, endpoint string
		given                       config.S3
		want                        string
	}{
		{profiles: "[default]\n" + virtual, endpoint: named, want: "host"},
		{profiles: "[profile default]\ns3 =\n  addressing_style = path\n", want: "path"},
		{profiles: "\ufeff[default] # mine\r\nS3=\r\n\ta = b\r\n\r\n; c\r\n\taddressing_style=virtual\r\n", endpoint: named, want: "host"},
		{profiles: "[default]\n  region = r\n  s3 =\n    addressing_style = virtual\n", endpoint: named, want: "host"},
		{profiles: "[default]\n[profile  prod ]\n" + virtual + "[profile b]\n", profile: "prod", endpoint: named, want: "host"},
		{profiles: "[default]\n" + virtual + "[profile prod]\n[services prod]\n" + virtual, profile: "prod", endpoint: named},
		{profiles: "[default]\ns3 =\nsts =\n  addressing_style = virtual\n", endpoint: named},
		{profiles: "[default]\ns3 =\n  addressing_style = auto\n", endpoint: named},
		{profiles: "[default]\n" + virtual, endpoint: "http://127.0.0.1:1"},
		{profiles: "[default]\n" + virtual},
		{profiles: "[default]\n" + virtual, endpoint: named, given: config.S3{Addressing: "path"}, want: "path"},
		{profiles: "[default]\n" + virtual, given: config.S3{Endpoint: named}},
	} {
		withProfiles(t, c.profiles)
		t.Setenv("AWS_PROFILE", c.profile)
		t.Setenv("AWS_ENDPOINT_URL", c.endpoint)
		c.given.AccessKeyID, c.given.SecretAccessKey = "id", "s"
		if found, _, err := bucket.ForCommand(c.given)(t.Context()); err != nil || found.Addressing != c.want {
			t.Errorf("%+v: the addressing is %q, %v", c, found.Addressing, err)
		}
		if found, _, err := bucket.ForReplica(c.given)(t.Context()); err != nil || found.Addressing != c.given.Addressing {
			t.Errorf("%+v: a replica's addressing is %q, %v", c, found.Addressing, err)
		}
	}
}

func TestACommandRefusesAnUnknownAddressingOfItsProfile(t *testing.T) {
	withProfiles(t, "[default]\ns3 =\n  addressing_style = host\n")
	_, _, err := bucket.ForCommand(config.S3{AccessKeyID: "id", SecretAccessKey: "s"})(t.Context()) // No request is made.
	wantError(t, err, `profile "default": addressing_style "host": accepted are auto, path and virtual`)
}

func TestACommandIgnoresConfiguredEndpointsIfItIsToldTo(t *testing.T) {
	const ofVariable, ofFile = "http://127.0.0.3", "http://127.0.0.4" // No request is made.
	for _, c := range []struct{ variable, profile, given, want string }{
		{"true", "false", "", ""}, {"", "true", "", ""}, {"false", "true", "", ofVariable}, {"true", "true", ofFile, ofFile},
	} {
		withProfiles(t, "[default]\nendpoint_url = http://127.0.0.2\nservices = own\nignore_configured_endpoint_urls = "+c.profile+
			"\n[services own]\ns3 =\n  endpoint_url = http://127.0.0.2\n")
		t.Setenv("AWS_ENDPOINT_URL_S3", ofVariable)
		t.Setenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", c.variable)
		found, _, err := bucket.ForCommand(config.S3{Endpoint: c.given, AccessKeyID: "id", SecretAccessKey: "s"})(t.Context())
		if err != nil || found.Endpoint != c.want {
			t.Errorf("%+v: the endpoint is %q, %v", c, found.Endpoint, err)
		}
	}
}

// onEC2 puts a mock in the place of EC2's metadata service, and returns the count of requests for the machine's region.
func onEC2(t *testing.T, profiles string, identity http.HandlerFunc) *atomic.Int32 {
	t.Helper()
	var asked atomic.Int32
	service := withProfiles(t, profiles)
	service.Override(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/latest/api/token":
			w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "300")
			fmt.Fprint(w, "token")
		case "/latest/meta-data/iam/security-credentials/":
			fmt.Fprint(w, "role")
		case "/latest/meta-data/iam/security-credentials/role":
			fmt.Fprint(w, `{"Code": "Success", "AccessKeyId": "id", "SecretAccessKey": "s", "Expiration": "2999-01-01T00:00:00Z"}`)
		default:
			asked.Add(1)
			identity(w, r)
		}
	})
	for name, value := range map[string]string{
		"AWS_EC2_METADATA_SERVICE_ENDPOINT": service.URL, "AWS_EC2_METADATA_DISABLED": "false", "AWS_WEB_IDENTITY_TOKEN_FILE": "",
		"AWS_CONTAINER_CREDENTIALS_FULL_URI": "", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "",
	} {
		t.Setenv(name, value)
	}
	return &asked
}

func TestTheMachinesRegionIsAskedForOnlyWithItsRole(t *testing.T) {
	byRole, byKey := config.S3{PlatformIdentity: true}, config.S3{AccessKeyID: "id", SecretAccessKey: "s"}
	for _, c := range []struct {
		settings       config.S3
		profiles, want string
		requests       int32
	}{
		{byRole, "", "eu-north-1", 1},
		{byRole, "[default]\nregion = us-east-1\n", "us-east-1", 0},
		{config.S3{PlatformIdentity: true, Region: "of-setting"}, "", "of-setting", 0},
		{byKey, "", "us-east-1", 0},
		// The key is not the machine's, so the machine may be outside EC2, where the request would wait for its deadline.
		{byRole, "[default]\naws_access_key_id = id\naws_secret_access_key = s\n", "us-east-1", 0},
	} {
		for _, access := range []bucket.Access{bucket.ForReplica(c.settings), bucket.ForCommand(c.settings)} {
			asked := onEC2(t, c.profiles, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"region": "eu-north-1"}`) })
			if found, _, err := access(t.Context()); err != nil || found.Region != c.want || asked.Load() != c.requests {
				t.Errorf("%+v: the region is %q after %d requests, %v", c, found.Region, asked.Load(), err)
			}
		}
	}
}

func TestAMachineThatNamesNoRegionStillHasItsKey(t *testing.T) {
	for name, identity := range map[string]http.HandlerFunc{
		"not found": http.NotFound,
		"no region": func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"region": "a/b c"}`) },
		"no answer": func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
	} {
		asked := onEC2(t, "", identity)
		found, key, err := bucket.ForReplica(config.S3{PlatformIdentity: true})(t.Context())
		if err != nil || key.AccessKeyID != "id" || found.Region != "us-east-1" || asked.Load() == 0 {
			t.Errorf("%s: the key is %q and the region %q after %d requests, %v", name, key.AccessKeyID, found.Region, asked.Load(), err)
		}
	}
}
