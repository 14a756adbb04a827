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

// Site has the settings from which the files of a site are generated.
type Site struct {
	Group, NodeID, Secret string
	// Addresses are the control plane's southbound addresses. Authorities and LinkAuthorities are the
	// CAs for the control plane and for links, in DER; an empty list means the system's CAs.
	Addresses                    []string
	Authorities, LinkAuthorities [][]byte
	// MTLSOnly is true if the node trusts no CA on links, only the keys of its neighbours.
	MTLSOnly bool
	// Via is an address, such as a port-forward, at which the invitation is redeemed in place of
	// Addresses. It is written to no file.
	Via string
	// Dir is the absolute path of the directory for the site's files.
	Dir string
	// Listen is the address at which applications connect to the node. Sidecar is the address at which
	// the node connects to its sidecar, and is empty if there is no sidecar.
	Listen, Sidecar string
	// External is the endpoint that other groups dial, and is empty if the node only dials. CertFile
	// and KeyFile are set if the node terminates TLS there itself.
	External, CertFile, KeyFile string
	// LinkListen is the node's listener to which the sidecar passes the links that it accepts. It is
	// empty if CertFile is set.
	LinkListen string
	// DualStack is true if an IPv6 listener on this machine also accepts IPv4.
	DualStack bool
	// LowLatency is true if the site avoids the TCP connections on which Nagle's algorithm would delay a
	// reply. It then has a Tunnel, and a Unix socket for applications.
	LowLatency bool
	// Tunnel is true if the node dials its links through its sidecar: for LowLatency, or because the node
	// itself would misread this machine's environment variables for an HTTP proxy.
	Tunnel bool
	// Service is the system account of the packaged systemd units if they will run the site, and otherwise nil.
	Service *Account
	// Kubernetes is true to generate manifests. They contain Cert and Key, and name the sidecar's Image.
	Kubernetes bool
	Cert, Key  []byte
	Image      string

	// authorityFiles are those that LoadMembership has found. They stay as they are, unless their CAs change.
	authorityFiles map[string]authorityFile
}

// Files maps the name of a file to its content.
type Files map[string][]byte

//go:embed templates
var templates embed.FS

// layout is the data of the templates: a site, and the directories in which its programs find their files.
type layout struct {
	Site
	NodeDir, SettingsDir, SidecarDir string
	NodeFile                         string
	// SettingsSum is a digest of sidecar.yaml and the node's certificate, which a pod reads from its
	// Secrets only at its start.
	SettingsSum string
}

const (
	// SidecarDir is the directory below Dir for the certificates of node and sidecar.
	SidecarDir = "sidecar"
	// StateDir is the directory for the certificates of node and sidecar under systemd and in a pod, in
	// place of SidecarDir.
	StateDir = "/var/lib/slim-cp-sidecar"

	secretFile = "secret"

	firstUnprivilegedPort = 1024
	// podLinkPort is where a pod accepts links. Its Service has the port of the external endpoint.
	podLinkPort = 46359
	// fallbackPodLinkPort replaces podLinkPort if applications use that port.
	fallbackPodLinkPort = 46362
)

// LinkPort returns the port on which the site listens for links, or 0.
func (s Site) LinkPort() uint16 {
	switch {
	case !s.HasLinksService():
		return portOf(s.External)
	case portOf(s.Listen) == podLinkPort:
		return fallbackPodLinkPort
	}
	return podLinkPort
}

// HasLinksService reports whether the site accepts links through a separate Kubernetes Service.
func (s Site) HasLinksService() bool { return s.Kubernetes && s.External != "" }

// HasMTLS reports whether the node dials its links with mTLS, using the certificate files of its sidecar.
func (s Site) HasMTLS() bool { return s.Sidecar != "" }

// TrustsSystemCAs reports whether the node trusts the CAs of its system when it dials.
func (s Site) TrustsSystemCAs() bool { return len(s.LinkAuthorities) == 0 && !s.MTLSOnly }

// HasPrivilegedPort reports whether listening for links needs a capability.
func (s Site) HasPrivilegedPort() bool {
	return s.External != "" && s.LinkPort() < firstUnprivilegedPort
}

// portOf returns the port of a HOST:PORT, or 0 if the address is malformed.
func portOf(address string) uint16 {
	_, port, _ := net.SplitHostPort(address)
	number, _ := strconv.ParseUint(port, 10, 16)
	return uint16(number)
}

// AnyAddress returns the wildcard address on which a node that terminates TLS itself listens. For a DNS
// name, which may resolve to either family, it returns the IPv6 wildcard if that also accepts IPv4.
func (l layout) AnyAddress() string {
	host, _, _ := net.SplitHostPort(l.External)
	if address, err := netip.ParseAddr(host); address.Is6() || err != nil && l.DualStack {
		return "[::]"
	}
	return "0.0.0.0"
}

// Files returns all files of the site.
func (s Site) Files() (Files, error) {
	// Refuse braces: nodes expand ${…} in every value, Helm runs {{…}}, and no quoting prevents either.
	for _, text := range append([]string{s.Group, s.NodeID, s.Dir, s.Listen, s.External, s.CertFile, s.KeyFile}, s.Addresses...) {
		if strings.ContainsAny(text, "{}") {
			return nil, fmt.Errorf("%q has a brace, which the file of a node cannot hold", text)
		}
	}
	if s.Kubernetes {
		return s.manifests()
	}
	if err := s.checkSocket(); err != nil {
		return nil, err
	}
	l := layout{Site: s, NodeDir: s.Dir, SettingsDir: s.Dir, SidecarDir: s.Dir + "/" + SidecarDir}
	files := Files{secretFile: []byte(s.Secret)}
	s.addAuthorities(files, "ca.pem", s.Authorities)
	s.addAuthorities(files, "link-ca.pem", s.LinkAuthorities)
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

// manifests returns the files of a site in Kubernetes. If there is a sidecar, only the sidecar gets the
// group's secret.
func (s Site) manifests() (Files, error) {
	l := layout{Site: s, NodeDir: "/etc/slim", SettingsDir: "/etc/slim-cp-sidecar", SidecarDir: StateDir}
	files, ofNode, credentials := Files{}, Files{}, Files{secretFile: []byte(s.Secret)}
	s.addAuthorities(credentials, "ca.pem", s.Authorities)
	if s.HasMTLS() {
		s.addAuthorities(credentials, "link-ca.pem", s.LinkAuthorities)
	} else {
		s.addAuthorities(ofNode, "link-ca.pem", s.LinkAuthorities)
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
	return files, errors.Join(err, l.render(files, "values.yaml", "kustomization.yaml", "networkpolicy.yaml"))
}

func (s Site) addAuthorities(f Files, name string, certificates [][]byte) {
	if present, ok := s.authorityFiles[name]; ok && slices.EqualFunc(present.certificates, certificates, bytes.Equal) {
		f[name] = present.content
		return
	}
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

// render executes the named templates, and adds the results to files.
func (l layout) render(files Files, names ...string) error {
	parsed, err := template.New("").Funcs(template.FuncMap{
		"quote": strconv.Quote, "join": strings.Join, // Go's escapes are valid in YAML too.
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
