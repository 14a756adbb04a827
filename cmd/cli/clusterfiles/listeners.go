package clusterfiles

import (
	"net"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

// listener is a section of a replica's settings that has an endpoint. Its values stay unparsed YAML,
// because only a replica's machine can resolve references such as ${env:NAME}.
type listener struct {
	key      string // its path in the replica's file, such as southbound[1]
	settings *yaml.Node
}

// listenersOf returns the listeners in the given sections of a replica's settings, except a disabled
// admin listener. The first listener of each section is the generated one.
func listenersOf(settings *yaml.Node, sections ...string) (all []listener) {
	for _, section := range sections {
		for i, item := range listItems(lookUp(settings, section)) {
			key := section
			if i > 0 {
				key = input.ItemPath(section, i)
			}
			if !strings.EqualFold(textAt(item, "enabled"), "false") || section != "admin" {
				all = append(all, listener{key, item})
			}
		}
	}
	return all
}

func (l listener) endpoint() string { return textAt(l.settings, "endpoint") }

func (l listener) isSocket() bool { return strings.HasPrefix(l.endpoint(), "unix:") }

// hostAndPort splits the listener's endpoint. The port is "" for a Unix socket, or if it is a reference
// such as ${env:PORT}.
func (l listener) hostAndPort() (host, port string) {
	address := strings.TrimPrefix(strings.TrimPrefix(l.endpoint(), "http://"), "https://")
	at := strings.LastIndex(address, ":")
	if at < 0 || l.isSocket() {
		return "", ""
	}
	host, port = strings.Trim(address[:at], "[]"), strings.TrimSuffix(address[at+1:], "/")
	if strings.Trim(port, "0123456789") != "" {
		return host, ""
	}
	return host, port
}

// isLocal reports whether a replica treats all callers as users of its own machine: the listener is a
// Unix socket, or is on loopback and has no proxies.
func (l listener) isLocal() bool {
	host, port := l.hostAndPort()
	onLoopback := config.Endpoint{Address: net.JoinHostPort(host, port)}.OnLoopback()
	return l.isSocket() || onLoopback && !l.hasProxies()
}

func (l listener) hasProxies() bool { return len(listItems(lookUp(l.settings, "proxies"))) > 0 }

// isReachable reports whether other machines may be able to connect to the listener. An admin listener
// without an endpoint is not reachable, since it defaults to loopback.
func (l listener) isReachable() bool {
	if host, _ := l.hostAndPort(); strings.EqualFold(host, "localhost") {
		return l.hasProxies()
	}
	return !l.isLocal() && (l.endpoint() != "" || l.key != "admin")
}

// mayBeEnabled reports whether the boolean setting at path is true, or depends on a reference such as
// ${env:NAME}.
func (l listener) mayBeEnabled(path ...string) bool {
	return !slices.Contains([]string{"", "false"}, strings.ToLower(textAt(l.settings, path...)))
}

func (l listener) isPlaintext() bool { return l.mayBeEnabled("tls", "insecure") }

// clientCA returns the type of the CA that must have signed callers' certificates, or "" if callers
// need no certificate.
func (l listener) clientCA() string {
	if l.isPlaintext() {
		return ""
	}
	return strings.TrimPrefix(textAt(l.settings, "tls", "client_ca", "type"), "none")
}

func (l listener) requiresAuthentication() bool {
	return authType(l.settings) != "" || l.clientCA() != ""
}
