package config

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/input"
)

// maxListeners bounds those of one API.
const maxListeners = 1000

// listeners decodes one listener or a list of them; null keeps the default. More are keys
// that only these have.
func listeners(to *[]Listener, more func(*Listener) fields) decode {
	return func(v value) {
		switch {
		case v.isNull():
		case v.node.Kind == yaml.SequenceNode && len(v.node.Content) == 0:
			v.fail("an empty list: accepted: at least one listener; without the key there is one on " + (*to)[0].Endpoint.String())
		case v.node.Kind == yaml.SequenceNode && len(v.node.Content) > maxListeners:
			v.refuse(fmt.Sprintf("at most %d listeners", maxListeners), false)
		case v.node.Kind == yaml.SequenceNode:
			*to = nil
			v.list("", func(item value) { *to = append(*to, item.listener(more)) })
		case v.node.Kind == yaml.MappingNode:
			*to = []Listener{v.listener(more)}
		default:
			v.refuse("a listener {endpoint: …, tls: …}, or a list of them", false)
		}
	}
}

func (v value) listener(more func(*Listener) fields) Listener {
	l := Listener{
		Key:       v.path,
		TLS:       ServerTLS{Version: TLS13},
		Auth:      Auth{Type: AuthNone},
		Keepalive: defaultKeepalive(v.path),
	}
	var transport object
	table := withoutEffect()
	table["endpoint"] = endpoint(&l.Endpoint)
	table["tls"] = optional(func(v value) { transport = serverTLS(&l.TLS, v, nil) })
	table["auth"] = l.Auth.decode
	table["keepalive"] = optional(l.Keepalive.decode)
	table["max_concurrent_streams"] = optional(integer(&l.MaxConcurrentStreams, 0, math.MaxUint32))
	table["max_header_list_size"] = optional(integer(&l.MaxHeaderListSize, 0, math.MaxUint32))
	table["proxies"] = networks(&l.Proxies)
	table["proxy_protocol"] = boolean(&l.ProxyProtocol)
	if more != nil {
		maps.Copy(table, more(&l))
	}
	found := v.object(table)
	found.require("endpoint", acceptedEndpoint)
	found.checkRoles(l)
	if len(l.Proxies) > 0 && l.Endpoint.Network == "unix" {
		found.failAt("proxies", "not on a Unix socket: accepted: on a listener with HOST:PORT")
	}
	if l.ProxyProtocol {
		found.require("proxies", "the addresses of the proxies that send the PROXY protocol")
	}
	if found.valid && !found.old && !transport.old {
		found.checkTransport(l)
	}
	return l
}

// withoutEffect are keys that upstream's files may have and that change nothing
// here: they tune its HTTP library, or belong to its data plane.
func withoutEffect() fields {
	var flag bool
	var number uint64
	size := optional(integer(&number, 0, math.MaxInt64))
	return fields{
		"http2_only":                 optional(boolean(&flag)),
		"max_frame_size":             size,
		"read_buffer_size":           size,
		"write_buffer_size":          size,
		"metadata":                   ignore,
		"require_header_mac":         optional(boolean(&flag)),
		"negotiation_timeout_secs":   size,
		"link_hmac_timeout_secs":     size,
		"link_hmac_poll_interval_ms": size,
	}
}

// decode decodes a server's pings. Of the maximum age of a connection only
// the form is checked: ending a healthy stream would cost a node its links.
func (k *Keepalive) decode(v value) {
	var unused time.Duration
	v.object(fields{
		"time":                     duration(&k.Time),
		"timeout":                  duration(&k.Timeout),
		"max_connection_idle":      optional(duration(&unused)),
		"max_connection_age":       optional(duration(&unused)),
		"max_connection_age_grace": optional(duration(&unused)),
	})
}

// serverTLS decodes the TLS of a listener. More are keys that only this one has.
func serverTLS(t *ServerTLS, v value, more fields) object {
	var unused bool
	var unusedCA CASource
	var unusedInterval time.Duration
	known := fields{
		"insecure":    boolean(&t.Insecure),
		"source":      t.Source.decode,
		"client_ca":   t.ClientCA.decode,
		"tls_version": choice(&t.Version, map[string]uint16{"tls1.2": TLS12, "tls1.3": TLS13}),

		// Of these a server makes no use. Files are read again in any case.
		"reload_interval":              optional(duration(&unusedInterval)),
		"ca_source":                    unusedCA.decode,
		"include_system_ca_certs_pool": optional(boolean(&unused)),
		"reload_client_ca_file":        optional(boolean(&unused)),
	}
	maps.Copy(known, more)
	return v.object(known)
}

func (s *CertificateSource) decode(v value) {
	kind, found := v.variant(map[string]fields{
		"none":  {},
		"file":  {"cert": filePath(&s.CertFile, acceptedFile), "key": filePath(&s.KeyFile, acceptedFile)},
		"pem":   {"cert": str(&s.CertPEM, acceptedPEM), "key": secret(&s.KeyPEM)},
		"spire": spireFields(&s.SPIRE),
	})
	s.Type = sourceType(kind)
	switch s.Type {
	case SourceFile:
		found.require("cert", acceptedFile)
		found.require("key", acceptedFile)
	case SourcePEM:
		found.require("cert", acceptedPEM)
		found.require("key", acceptedPEM)
	case SourceSPIRE:
		found.completeSPIRE(&s.SPIRE)
	}
}

func (s *CASource) decode(v value) {
	kind, found := v.variant(map[string]fields{
		"none":  {},
		"file":  {"path": filePath(&s.File, acceptedFile)},
		"pem":   {"data": str(&s.PEM, acceptedPEM)},
		"spire": spireFields(&s.SPIRE),
	})
	s.Type = sourceType(kind)
	switch s.Type {
	case SourceFile:
		found.require("path", acceptedFile)
	case SourcePEM:
		found.require("data", acceptedPEM)
	case SourceSPIRE:
		found.completeSPIRE(&s.SPIRE)
	}
}

const (
	acceptedFile = "the path of a file"
	acceptedPEM  = "text in PEM form"
)

func sourceType(kind string) SourceType {
	if kind == "none" {
		return SourceNone
	}
	return SourceType(kind)
}

// checkTransport refuses a listener that could not start, and warns about one
// whose keys contradict each other.
func (o object) checkTransport(l Listener) {
	key := input.KeyPath(o.path, "tls")
	certified := l.TLS.Source.Type != SourceNone
	switch {
	case l.TLS.Insecure:
		if certified || l.TLS.ClientCA.Type != SourceNone {
			o.keys["tls"].warn("the certificates are not used: insecure: true means plaintext")
		}
	case l.Endpoint.Network == "unix":
		o.failAt("tls", fmt.Sprintf("no TLS on a unix socket: accepted: %s.insecure: true", key))
	case !certified && !o.failedBelow("tls"):
		o.failAt("tls", fmt.Sprintf("no certificate: write %s.insecure: true for plaintext, "+
			"or name a certificate: %s.source: {type: file, cert: …, key: …}", key, key))
	}
}

// failedBelow reports whether the value at a key has problems of its own.
func (o object) failedBelow(key string) bool {
	prefix := input.KeyPath(o.path, key)
	return slices.ContainsFunc(o.problems, func(p Problem) bool { return p.Key == prefix || strings.HasPrefix(p.Key, prefix+".") })
}
