package site

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"text/template"
)

// Site says what the files of a site are made of.
type Site struct {
	Group, NodeID, Secret string
	// Addresses are those of the control plane. The authorities are in DER; none stands for the system's.
	Addresses                    []string
	Authorities, LinkAuthorities [][]byte
	// MTLSOnly says that the node trusts no CA on links, only the keys of its neighbours.
	MTLSOnly bool
	// Via is where the invitation is redeemed in place of Addresses, such as a port-forward. No file names it.
	Via string
	// Dir is the absolute path of the files.
	Dir string
	// Listen is where applications connect, and Sidecar where the node does; empty: it has no sidecar.
	Listen, Sidecar string
	// External is where other groups connect; empty: the node only dials.
	External, CertFile, KeyFile string
	// LinkListen is the node's listener behind a sidecar that accepts links. It is empty with CertFile.
	LinkListen string
	// DualStack says that a listener for IPv6 on this machine also takes IPv4.
	DualStack bool
	// Tunnel says that the node dials its links through its sidecar, since it would misread the proxy variables.
	Tunnel bool
	// Service is the user of the packaged units, if they are to run the site.
	Service *Account
	// Kubernetes asks for manifests. They hold Cert and Key, and name the sidecar's Image.
	Kubernetes bool
	Cert, Key  []byte
	Image      string
}

// Files are contents by name.
type Files map[string][]byte

//go:embed templates
var templates embed.FS

// layout is a site with the places at which its programs find their files.
type layout struct {
	Site
	NodeDir, SettingsDir, SidecarDir string
	NodeFile                         string
	// SettingsSum is a digest of what a pod reads from its Secrets only at its start.
	SettingsSum string
}

const (
	// SidecarDir is the directory below Dir for the certificates of node and sidecar.
	SidecarDir = "sidecar"
	// StateDir takes its place under systemd and in a pod.
	StateDir = "/var/lib/slim-cp-sidecar"

	secretFile = "secret"

	firstUnprivilegedPort = 1024
	// podLinkPort is where a pod accepts links. Its Service has the port of the external endpoint.
	podLinkPort = 46359
	// sparePodLinkPort takes its place if applications have that port.
	sparePodLinkPort = 46362
)

// LinkPort returns the port on which the site listens for links, or 0.
func (s Site) LinkPort() uint16 {
	switch {
	case !s.HasLinksService():
		return portOf(s.External)
	case portOf(s.Listen) == podLinkPort:
		return sparePodLinkPort
	}
	return podLinkPort
}

// HasLinksService reports whether the site accepts links through a Service of their own.
func (s Site) HasLinksService() bool { return s.Kubernetes && s.External != "" && !s.HasOldLayout() }

// TrustsSystemCAs reports whether the node trusts the CAs of its system when it dials.
func (s Site) TrustsSystemCAs() bool { return len(s.LinkAuthorities) == 0 && !s.MTLSOnly }

// HasPrivilegedPort reports whether listening for links needs a capability.
func (s Site) HasPrivilegedPort() bool {
	return s.External != "" && s.LinkPort() < firstUnprivilegedPort
}

// portOf returns 0 for a wrong address.
func portOf(address string) uint16 {
	_, port, _ := net.SplitHostPort(address)
	number, _ := strconv.ParseUint(port, 10, 16)
	return uint16(number)
}

// AnyAddress is where a node that terminates TLS itself listens. A name may stand for addresses of
// either family.
func (l layout) AnyAddress() string {
	host, _, _ := net.SplitHostPort(l.External)
	if address, err := netip.ParseAddr(host); address.Is6() || err != nil && l.DualStack {
		return "[::]"
	}
	return "0.0.0.0"
}

// Files returns all files of the site.
func (s Site) Files() (Files, error) {
	// Nodes replace ${…} in every value, and Helm runs {{…}}. No quoting keeps either from it.
	for _, text := range append([]string{s.Group, s.NodeID, s.Dir, s.Listen, s.External, s.CertFile, s.KeyFile}, s.Addresses...) {
		if strings.ContainsAny(text, "{}") {
			return nil, fmt.Errorf("%q has a brace, which the file of a node cannot hold", text)
		}
	}
	if s.Kubernetes {
		return s.manifests()
	}
	l := layout{Site: s, NodeDir: s.Dir, SettingsDir: s.Dir, SidecarDir: s.Dir + "/" + SidecarDir}
	files := Files{secretFile: []byte(s.Secret)}
	files.addAuthorities("ca.pem", s.Authorities)
	files.addAuthorities("link-ca.pem", s.LinkAuthorities)
	names := []string{"node.yaml"}
	if s.Sidecar != "" {
		names = append(names, "sidecar.yaml")
	}
	if s.Service != nil {
		l.SidecarDir = StateDir
		if s.HasPrivilegedPort() {
			names = append(names, dropInFile)
		}
	}
	return files, l.render(files, names...)
}

// manifests gives the group's secret to the sidecar alone, if there is one.
func (s Site) manifests() (Files, error) {
	l := layout{Site: s, NodeDir: "/etc/slim", SettingsDir: "/etc/slim-cp-sidecar", SidecarDir: StateDir}
	files, ofNode, credentials := Files{}, Files{}, Files{secretFile: []byte(s.Secret)}
	credentials.addAuthorities("ca.pem", s.Authorities)
	if s.HasMTLS() {
		credentials.addAuthorities("link-ca.pem", s.LinkAuthorities)
	} else {
		ofNode.addAuthorities("link-ca.pem", s.LinkAuthorities)
	}
	if s.CertFile != "" {
		l.CertFile, l.KeyFile, ofNode["node.pem"], ofNode["node.key"] = l.NodeDir+"/node.pem", l.NodeDir+"/node.key", s.Cert, s.Key
	}
	var err error
	if s.Sidecar == "" {
		maps.Copy(ofNode, credentials)
	} else {
		err = errors.Join(l.render(credentials, "sidecar.yaml"), l.render(files, "patch.yaml"))
		files["secret.yaml"] = credentials.asSecret("slim-cp-sidecar")
	}
	files["secret.yaml"] = append(files["secret.yaml"], ofNode.asSecret("slim-site")...)
	if s.HasLinksService() {
		err = errors.Join(err, l.render(files, "links.yaml"))
	}
	if s.FitsChart() {
		l.SettingsSum = fmt.Sprintf("%x", sha256.Sum256(slices.Concat(credentials["sidecar.yaml"], s.Cert)))
		err = errors.Join(err, l.render(files, ValuesFile))
	}
	node := Files{}
	err = errors.Join(err, l.render(node, "node.yaml"))
	l.NodeFile = string(node["node.yaml"])
	return files, errors.Join(err, l.render(files, "values.yaml", "kustomization.yaml"))
}

func (f Files) addAuthorities(name string, certificates [][]byte) {
	for _, der := range certificates {
		f[name] = append(f[name], pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
}

func (f Files) asSecret(name string) []byte {
	text := fmt.Appendf(nil, "---\napiVersion: v1\nkind: Secret\nmetadata: {name: %s}\ndata:\n", name)
	for _, key := range slices.Sorted(maps.Keys(f)) {
		text = fmt.Appendf(text, "  %s: %s\n", key, base64.StdEncoding.EncodeToString(f[key]))
	}
	return text
}

// render adds the results of templates to some files.
func (l layout) render(files Files, names ...string) error {
	parsed, err := template.New("").Funcs(template.FuncMap{
		"quote": strconv.Quote, "join": strings.Join, // Go's escapes are also YAML's.
		"indent": func(text string) string { return strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n    ") },
		"port":   portOf,
		"trust": func(authorities [][]byte, dir, name string) string {
			if len(authorities) == 0 {
				return "{include_system_ca_certs_pool: true}"
			}
			return fmt.Sprintf("{ca_source: {type: file, path: %q}, include_system_ca_certs_pool: false}", dir+"/"+name)
		},
	}).ParseFS(templates, "templates/*")
	for _, name := range names {
		var text bytes.Buffer
		if err == nil {
			err = parsed.ExecuteTemplate(&text, name, l)
		}
		files[name] = text.Bytes()
	}
	return err
}
