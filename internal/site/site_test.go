package site_test

import (
	"bytes"
	"encoding/base64"
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/site"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

func TestEveryTypoInALineIsFound(t *testing.T) {
	line := &slimcppb.InvitationLine{Group: "berlin", Code: make([]byte, site.CodeBytes), Addresses: []string{"cp.example.org:50052"}}
	text, _ := site.Encode(line)
	if read, err := site.Decode(" " + text[:20] + "\r\n" + text[20:] + "\n"); err != nil || !proto.Equal(read, line) {
		t.Fatalf("read %v: %v", read, err)
	}
	for i := range text {
		for _, wrong := range []string{text[:i], text[:i] + text[i+1:], text[:i] + string(text[i]^1) + text[i+1:]} {
			if _, err := site.Decode(wrong); err == nil {
				t.Errorf("%s is accepted", wrong)
			}
		}
	}
}

func example() site.Site {
	return site.Site{
		Group: `ber"lin#'\`, NodeID: "true", Secret: "the secret", Addresses: []string{"a:1", "[::1]:2"}, Dir: "/my site: x",
		Listen: "127.0.0.1:46357", Sidecar: "127.0.0.1:46360", Authorities: [][]byte{{1}}, Image: "slim-cp:1",
	}
}

// at returns the value at a path of keys, and takes the first element of each list.
func at(t *testing.T, file []byte, path ...string) (value any) {
	t.Helper()
	if err := yaml.Unmarshal(file, &value); err != nil {
		t.Fatalf("%v\n%s", err, file)
	}
	for _, key := range path {
		if list, ok := value.([]any); ok {
			value = list[0]
		}
		object, _ := value.(map[string]any)
		value = object[key]
	}
	return value
}

func TestTextStaysText(t *testing.T) {
	s := example()
	files, err := s.Files()
	if err != nil {
		t.Fatal(err)
	}
	for want, got := range map[string]any{
		s.Group:                       at(t, files["node.yaml"], "services", "slim/0", "domain_name"),
		s.NodeID:                      at(t, files["node.yaml"], "services", "slim/0", "node_id"),
		"https://a:1,https://[::1]:2": at(t, files["sidecar.yaml"], "controller", "endpoint"),
		"${file:/my site: x/secret}":  at(t, files["sidecar.yaml"], "auth", "secret"),
	} {
		if got != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
	for _, s.Group = range []string{"${env:HOME}", "{{.Values}}"} {
		if _, err := s.Files(); err == nil {
			t.Errorf("%s is written", s.Group)
		}
	}
}

func TestManifestsHaveTheSecretOnlyInASecret(t *testing.T) {
	for sidecar, holder := range map[string]string{"127.0.0.1:46360": "slim-cp-sidecar", "": "slim-site"} {
		s := example()
		s.Kubernetes, s.Sidecar = true, sidecar
		files, err := s.Files()
		if err != nil {
			t.Fatal(err)
		}
		encoded := base64.StdEncoding.EncodeToString([]byte(s.Secret))
		if at(t, files["secret.yaml"], "metadata", "name") != holder || at(t, files["secret.yaml"], "data", "secret") != encoded {
			t.Errorf("the Secret is\n%s", files["secret.yaml"])
		}
		all := bytes.Join([][]byte{files["secret.yaml"], files["values.yaml"], files["kustomization.yaml"]}, nil)
		if strings.Count(string(all), encoded) != 1 || bytes.Contains(all, []byte(s.Secret)) {
			t.Errorf("the secret is not there once:\n%s", all)
		}
		if got := at(t, files["values.yaml"], "slim", "config", "services", "slim/0", "domain_name"); got != s.Group {
			t.Errorf("the group is %v", got)
		}
	}
}

func TestPatchIsTheShippedOne(t *testing.T) {
	s := example()
	s.Kubernetes = true
	files, _ := s.Files()
	if shipped, err := os.ReadFile("../../deploy/node/kubernetes/patch.yaml"); err != nil || !bytes.Equal(files["patch.yaml"], shipped) {
		t.Errorf("copy deploy/node/kubernetes/patch.yaml to internal/site/templates (%v)", err)
	}
}
