package config

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/files/input"
)

// maxListeners limits the number of northbound listeners, and of southbound listeners.
const maxListeners = 1000

// listeners decodes one listener or a list of them; null keeps the default. more returns the additional
// keys of this kind of listener.
func listeners(to *[]Listener, more func(*Listener) fields) decodeFunc {
	return func(v value) {
		switch {
		case v.isNull():
		case v.node.Kind == yaml.SequenceNode && len(v.node.Content) == 0:
			onlyThisHost := ""
			if (*to)[0].OnlyThisHost {
				onlyThisHost = ", for this machine alone"
			}
			v.fail("an empty list: accepted: at least one listener; without the key there is one on " + (*to)[0].Endpoint.String() + onlyThisHost)
		case v.node.Kind == yaml.SequenceNode && len(v.node.Content) > maxListeners:
			v.rejectValue(fmt.Sprintf("at most %d listeners", maxListeners), false)
		case v.node.Kind == yaml.SequenceNode:
			*to = nil
			v.list("", func(item value) { *to = append(*to, item.listener(more)) })
		case v.node.Kind == yaml.MappingNode:
			*to = []Listener{v.listener(more)}
		default:
			v.rejectValue("a listener {endpoint: …, tls: …}, or a list of them", false)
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
	table := ignoredListenerFields()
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
	found := v.decodeMap(table)
	found.require("endpoint", acceptedEndpoint)
	found.checkRoles(l)
	if len(l.Proxies) > 0 && l.Endpoint.Network == "unix" {
		found.failAt("proxies", "not on a Unix socket: accepted: on a listener with HOST:PORT")
	}
	if l.ProxyProtocol {
		found.require("proxies", "the addresses of the proxies that send the PROXY protocol")
	}
	if found.isMap && !found.hasOldKeys && !transport.hasOldKeys {
		found.checkTransport(l)
	}
	return l
}

// ignoredListenerFields returns the decoders of upstream's listener keys that have no effect here: they
// tune upstream's HTTP library, or belong to its data plane.
func ignoredListenerFields() fields {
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

// decode decodes a server's keepalive settings. The limits on a connection's age are validated but
// ignored, since ending a healthy stream would cost a node its links.
func (k *Keepalive) decode(v value) {
	var unused time.Duration
	v.decodeMap(fields{
		"time":                     duration(&k.Time),
		"timeout":                  duration(&k.Timeout),
		"max_connection_idle":      optional(duration(&unused)),
		"max_connection_age":       optional(duration(&unused)),
		"max_connection_age_grace": optional(duration(&unused)),
	})
}

// serverTLS decodes the TLS settings of a listener. more has the additional keys of this listener.
func serverTLS(t *ServerTLS, v value, more fields) object {
	var unused bool
	var unusedCA CASource
	var unusedInterval time.Duration
	known := fields{
		"insecure":    boolean(&t.Insecure),
		"source":      t.Source.decode,
		"client_ca":   t.ClientCA.decode,
		"tls_version": choice(&t.Version, map[string]uint16{"tls1.2": TLS12, "tls1.3": TLS13}),

		// The following keys are accepted but have no effect on a server. reload_interval is not
		// needed, since certificate files are always reread.
		"reload_interval":              optional(duration(&unusedInterval)),
		"ca_source":                    unusedCA.decode,
		"include_system_ca_certs_pool": optional(boolean(&unused)),
		"reload_client_ca_file":        optional(boolean(&unused)),
	}
	maps.Copy(known, more)
	return v.decodeMap(known)
}

func (s *CertificateSource) decode(v value) {
	kind, found := v.decodeVariant(map[string]fields{
		"none":  {},
		"file":  {"cert": filePath(&s.CertFile, acceptedFile), "key": filePath(&s.KeyFile, acceptedFile)},
		"pem":   {"cert": nonEmptyStr(&s.CertPEM, acceptedPEM), "key": secret(&s.KeyPEM)},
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
		found.applySPIREDefaults(&s.SPIRE)
	}
}

func (s *CASource) decode(v value) {
	kind, found := v.decodeVariant(map[string]fields{
		"none":  {},
		"file":  {"path": filePath(&s.File, acceptedFile)},
		"pem":   {"data": nonEmptyStr(&s.PEM, acceptedPEM)},
		"spire": spireFields(&s.SPIRE),
	})
	s.Type = sourceType(kind)
	switch s.Type {
	case SourceFile:
		found.require("path", acceptedFile)
	case SourcePEM:
		found.require("data", acceptedPEM)
	case SourceSPIRE:
		found.applySPIREDefaults(&s.SPIRE)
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

// checkTransport rejects TLS settings with which a listener could not start, and warns about
// contradictory settings.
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
	case !certified && !o.hasErrorsAt("tls"):
		o.failAt("tls", fmt.Sprintf("no certificate: write %s.insecure: true for plaintext, "+
			"or name a certificate: %s.source: {type: file, cert: …, key: …}", key, key))
	}
}

// hasErrorsAt reports whether an error was recorded for a key or any of its subkeys.
func (o object) hasErrorsAt(key string) bool {
	prefix := input.KeyPath(o.path, key)
	return slices.ContainsFunc(o.problems, func(p Problem) bool { return p.Key == prefix || strings.HasPrefix(p.Key, prefix+".") })
}
