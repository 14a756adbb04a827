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

// listeners decodes one listener or a list of them; null keeps the default. keysOf returns the keys of
// this kind of listener.
func listeners(to *[]Listener, keysOf func(*Listener) table) decodeFunc {
	return func(v value) {
		switch {
		case v.IsNull():
		case v.Node.Kind == yaml.SequenceNode && len(v.Node.Content) == 0:
			onlyThisHost := ""
			if (*to)[0].OnlyThisHost {
				onlyThisHost = ", for this machine alone"
			}
			v.Fail("an empty list: accepted: at least one listener; without the key there is one on " + (*to)[0].Endpoint.String() + onlyThisHost)
		case v.Node.Kind == yaml.SequenceNode && len(v.Node.Content) > maxListeners:
			v.Reject(fmt.Sprintf("at most %d listeners", maxListeners), false)
		case v.Node.Kind == yaml.SequenceNode:
			*to = nil
			v.list("", func(item value) { *to = append(*to, item.listener(keysOf)) })
		case v.Node.Kind == yaml.MappingNode:
			*to = []Listener{v.listener(keysOf)}
		default:
			v.Reject("a listener {endpoint: …, tls: …}, or a list of them", false)
		}
	}
}

// listenerKeys returns the keys of each listener.
func listenerKeys(all []Listener, keysOf func(*Listener) table) (keys []table) {
	for i := range all {
		keys = append(keys, keysOf(&all[i]))
	}
	return keys
}

func southboundKeys(l *Listener) table {
	return slices.DeleteFunc(northboundKeys(l), func(key row) bool { return key.northboundOnly })
}

// northboundKeys returns all keys that a listener can have.
func northboundKeys(l *Listener) table {
	return table{{
		name: "endpoint", decode: endpoint(&l.Endpoint), startOnly: &l.Endpoint,
		byDefault: "required", meaning: "`HOST:PORT` or `unix:///PATH`, where the listener accepts connections",
	}, {
		name: "tls", decode: optional(l.tlsKeys().decode), below: l.tlsKeys(),
	}, {
		name: "auth", decode: l.Auth.decode, below: l.Auth.keys(), startOnly: &l.Auth,
	}, {
		name: "roles", isOwn: true, decode: optional(roles(&l.Roles)), northboundOnly: true,
		byDefault: "none",
		meaning: "who has the [role](security.md#roles) `reader`, `operator` or `admin`, " +
			"each as `{names: [NAME], claims: {CLAIM: [VALUE]}}`",
	}, {
		name: "allow_anonymous_admin", isOwn: true, decode: boolean(&l.AllowAnonymousAdmin), startOnly: &l.AllowAnonymousAdmin,
		northboundOnly: true,
		byDefault:      "`false`", meaning: "`true`: callers who prove nothing may do everything",
	}, {
		name: "proxies", isOwn: true, decode: networks(&l.Proxies), startOnly: &l.Proxies,
		byDefault: "none",
		meaning: "IP addresses or CIDR ranges of [load balancers](security.md#behind-a-load-balancer); " +
			"limits per host do not apply to them",
	}, {
		name: "proxy_protocol", isOwn: true, decode: boolean(&l.ProxyProtocol), startOnly: &l.ProxyProtocol,
		byDefault: "`false`", meaning: "`true`: these proxies send the PROXY protocol, version 1 or 2",
	}, {
		name: "keepalive", decode: optional(l.Keepalive.keys().decode), below: l.Keepalive.keys(),
	}, {
		name: "max_concurrent_streams", decode: optional(integer(&l.MaxConcurrentStreams, 0, math.MaxUint32)),
		startOnly: &l.MaxConcurrentStreams,
		byDefault: "gRPC's", meaning: "calls on one connection",
	}, {
		name: "max_header_list_size", decode: optional(integer(&l.MaxHeaderListSize, 0, math.MaxUint32)),
		startOnly: &l.MaxHeaderListSize,
		byDefault: "gRPC's", meaning: "bytes in the headers of one call",
	}}
}

func (v value) listener(keysOf func(*Listener) table) Listener {
	l := Listener{
		Key:       v.Path,
		TLS:       ServerTLS{Version: TLS13},
		Auth:      Auth{Type: AuthNone},
		Keepalive: defaultKeepalive(v.Path),
	}
	known := ignoredListenerFields()
	maps.Copy(known, keysOf(&l).fields())
	found := v.decodeMap(known)
	found.require("endpoint", acceptedEndpoint)
	found.checkRoles(l)
	if len(l.Proxies) > 0 && l.Endpoint.Network == "unix" {
		found.failAt("proxies", "not on a Unix socket: accepted: on a listener with HOST:PORT")
	}
	if l.ProxyProtocol {
		found.require("proxies", "the addresses of the proxies that send the PROXY protocol")
	}
	hasOldTLSKeys := found.has("tls") && found.keys["tls"].readObject().hasOldKeys
	if found.isMap && !found.hasOldKeys && !hasOldTLSKeys {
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

// keys returns the keys of a server's keepalive. The limits on a connection's age are validated but
// ignored, since ending a healthy stream would cost a node its links.
func (k *Keepalive) keys() table {
	var unused time.Duration
	keys := table{{
		name: "time", decode: duration(&k.Time), startOnly: &k.Time,
		byDefault: "`20s`; southbound `10s`", meaning: "ping a peer that has been silent for this long",
	}, {
		name: "timeout", decode: duration(&k.Timeout), startOnly: &k.Timeout,
		byDefault: "`10s`; southbound `5s`", meaning: "close the connection if a ping gets no answer for this long",
	}}
	return append(keys,
		row{name: "max_connection_idle", decode: optional(duration(&unused))},
		row{name: "max_connection_age", decode: optional(duration(&unused))},
		row{name: "max_connection_age_grace", decode: optional(duration(&unused))},
	)
}

// tlsKeys returns the keys of a listener's section tls.
func (l *Listener) tlsKeys() table {
	return slices.Concat(l.TLS.keys(), table{{
		name: "insecure", decode: boolean(&l.TLS.Insecure), startOnly: &l.TLS.Insecure,
		byDefault: "`false`", meaning: "`true`: plaintext",
	}})
}

// keys returns the keys of the section tls that the listeners and the cluster port share.
func (t *ServerTLS) keys() table {
	keys := table{{
		name: "source", decode: t.Source.decode, startOnly: &t.Source,
		byDefault: "required, or `insecure: true`",
		meaning: "`{type: file, cert: FILE, key: FILE}`, `{type: pem, cert: TEXT, key: TEXT}` or " +
			"[`{type: spire, socket_path: PATH}`](security.md#spire); `target_spiffe_id` chooses among several identities",
	}, {
		name: "client_ca", decode: t.ClientCA.decode, startOnly: &t.ClientCA,
		byDefault: "none",
		meaning: "`{type: file, path: FILE}`, `{type: pem, data: TEXT}` or `{type: spire, socket_path: PATH}`: " +
			"only callers with a certificate of this CA are let in. " +
			"With `spire`, `trust_domains` lists those that are accepted",
	}, {
		name: "tls_version", decode: choice(&t.Version, map[string]uint16{"tls1.2": TLS12, "tls1.3": TLS13}), startOnly: &t.Version,
		byDefault: "`tls1.3`", meaning: "the oldest version that is accepted; or `tls1.2`",
	}}

	// The following keys are accepted but have no effect on a server. reload_interval is not
	// needed, since certificate files are always reread.
	var unused bool
	var unusedCA CASource
	var unusedInterval time.Duration
	return append(keys,
		row{name: "reload_interval", decode: optional(duration(&unusedInterval))},
		row{name: "ca_source", decode: unusedCA.decode},
		row{name: "include_system_ca_certs_pool", decode: optional(boolean(&unused))},
		row{name: "reload_client_ca_file", decode: optional(boolean(&unused))},
	)
}

func (s *CertificateSource) decode(v value) {
	kind, found := v.decodeVariant(map[string]fields{
		"none":  {},
		"file":  {"cert": filePath(&s.CertFile, acceptedFile), "key": filePath(&s.KeyFile, acceptedFile)},
		"pem":   {"cert": nonEmptyStr(&s.CertPEM, acceptedPEM), "key": secret(&s.KeyPEM)},
		"spire": s.SPIRE.keys().fields(),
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
		"spire": s.SPIRE.keys().fields(),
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
	key := input.KeyPath(o.Path, "tls")
	certified := l.TLS.Source.Type != SourceNone
	switch {
	case l.TLS.Insecure:
		if certified || l.TLS.ClientCA.Type != SourceNone {
			o.keys["tls"].Warn("the certificates are not used: insecure: true means plaintext")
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
	prefix := input.KeyPath(o.Path, key)
	return slices.ContainsFunc(o.Problems, func(p input.Problem) bool { return p.Key == prefix || strings.HasPrefix(p.Key, prefix+".") })
}
