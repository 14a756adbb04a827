package site_test

import (
	"bytes"
	"encoding/base64"
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cmd/cli/site"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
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
	if shipped, err := os.ReadFile("../../../deploy/node/kubernetes/patch.yaml"); err != nil || !bytes.Equal(files["patch.yaml"], shipped) {
		t.Errorf("copy deploy/node/kubernetes/patch.yaml to cmd/cli/site/templates (%v)", err)
	}
}

func TestInvitationIsFoundAsPeoplePasteIt(t *testing.T) {
	var all []string
	for _, group := range []string{"a", "ab", "abc"} { // The encoding can end in three ways.
		line := &slimcppb.InvitationLine{Group: group, Code: make([]byte, site.CodeBytes), Addresses: []string{"cp:1"}}
		text, _ := site.Encode(line)
		all = append(all, text)
		for _, form := range []string{
			`"AZ"`, "`AZ`", "“AZ”.", "> > A\r\n> > Z", "A=\nZ", "A\u200b\u00adZ", "A\\\nZ", "AZ\n> AZ", `{"invitation": "AZ", "n": 1}`,
			"It begins with slimcp1-:\nAZ\n-- \nJo", "AZ x", "AZ xx", "AZ xxx", "\x1b[200~AZ\x1b[201~",
		} {
			pasted := strings.NewReplacer("A", text[:20], "Z", text[20:]).Replace(form)
			if read, err := site.Decode(pasted); !proto.Equal(read, line) {
				t.Errorf("%q: %v", pasted, err)
			}
		}
	}
	if _, err := site.Decode(strings.Join(all, "\n")); err == nil || !strings.Contains(err.Error(), "several") {
		t.Errorf("three invitations: %v", err)
	}
}

func TestNodeListensInTheFamilyOfItsEndpoint(t *testing.T) {
	for _, c := range []struct {
		external  string
		dualStack bool
		want      string
	}{
		{"[fd00::1]:7", false, "[::]:7"},
		{"192.0.2.1:7", true, "0.0.0.0:7"},
		{"hub.example:7", true, "[::]:7"},
		{"hub.example:7", false, "0.0.0.0:7"},
	} {
		s := example()
		s.External, s.DualStack, s.CertFile, s.KeyFile = c.external, c.dualStack, "/c", "/k"
		if files, err := s.Files(); !strings.Contains(string(files["node.yaml"]), c.want) {
			t.Errorf("%+v: %v\n%s", c, err, files["node.yaml"])
		}
	}
}

func TestLinksOfAPodHaveTheirOwnService(t *testing.T) {
	s := example()
	s.Kubernetes, s.External, s.LinkListen, s.LinkAuthorities = true, "hub.example:443", "127.0.0.1:46358", s.Authorities
	files, err := s.Files()
	if err != nil {
		t.Fatal(err)
	}
	encoded, _ := at(t, files["secret.yaml"], "data", "sidecar.yaml").(string)
	sidecar, _ := base64.StdEncoding.DecodeString(encoded)
	ofChart, _ := at(t, files["values.yaml"], "slim", "service", "data").([]any)
	for want, got := range map[any]any{
		1:                                  len(ofChart),
		443:                                at(t, files["links.yaml"], "spec", "ports", "port"),
		46359:                              at(t, files["links.yaml"], "spec", "ports", "targetPort"),
		":46359":                           at(t, sidecar, "links", "listen"),
		"/etc/slim-cp-sidecar/link-ca.pem": at(t, sidecar, "links", "ca_file"),
		true:                               at(t, files["secret.yaml"], "data", "link-ca.pem") != nil,
	} {
		if got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestNodeTrustsTheSystemsCAsOnlyForWantOfOthers(t *testing.T) {
	for _, c := range []struct {
		authorities    [][]byte
		mtlsOnly, want bool
	}{{nil, false, true}, {nil, true, false}, {[][]byte{{1}}, false, false}} {
		s := example()
		s.LinkAuthorities, s.MTLSOnly = c.authorities, c.mtlsOnly
		files, err := s.Files()
		if got := at(t, files["node.yaml"], "services", "slim/0", "controller", "outbound_clients", "tls", "include_system_ca_certs_pool"); got != c.want {
			t.Errorf("%+v: got %v, %v", c, got, err)
		}
	}
}
