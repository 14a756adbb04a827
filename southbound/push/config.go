package push

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// KeepConfig stands in a full state for the configuration of a link that is only
// kept: a live one is found by its id, a dead one is refused at once and not
// dialled (protocol C6).
const KeepConfig = "{}"

const (
	// connectTimeout bounds the first dial of a link, whose failure the detour waits for.
	connectTimeout = 2 * time.Second
	// redialTimeout bounds the later ones. It outlasts a lookup that first waits 5 s for a dead name
	// server, and ends before the node counts as silent (protocol C9).
	redialTimeout = 8 * time.Second
	// requestTimeout bounds the wait for the first answer on a new connection: the
	// kernel of a process that hangs takes connections on. It does not end the
	// stream that the answer begins.
	requestTimeout  = 3 * time.Second
	connectInterval = 500 * time.Millisecond
	// testLinkPrefix begins the id of a test dial. No link has such an id.
	testLinkPrefix = "test-"
	// connectionType must be said: without it a node makes a connection of
	// another kind, under an id of its own.
	connectionType = "remote"
)

// tlsConfig is the part of a node's TLS settings that we set.
type tlsConfig struct {
	Insecure   bool   `json:"insecure"`
	SkipVerify bool   `json:"insecure_skip_verify,omitempty"`
	Version    string `json:"tls_version,omitempty"` // A node speaks only this one, and 1.3 if it is empty.
}

// backoffConfig bounds a dial. A node works off nothing else while it dials, for
// ever if it is not told when to stop.
type backoffConfig struct {
	Type        string `json:"type"`
	Interval    string `json:"interval"`
	MaxAttempts int    `json:"max_attempts"`
}

type keepaliveConfig struct {
	TCPKeepalive       string `json:"tcp_keepalive"`
	HTTP2Keepalive     string `json:"http2_keepalive"`
	Timeout            string `json:"timeout"`
	KeepAliveWhileIdle bool   `json:"keep_alive_while_idle"`
}

// clientConfig is what an increment says of a link.
type clientConfig struct {
	Endpoint       string           `json:"endpoint"`
	LinkID         string           `json:"link_id"`
	ConnectionType string           `json:"connection_type"`
	TLS            tlsConfig        `json:"tls"`
	ConnectTimeout string           `json:"connect_timeout"`
	RequestTimeout string           `json:"request_timeout"`
	Backoff        backoffConfig    `json:"backoff"`
	Keepalive      *keepaliveConfig `json:"keepalive,omitempty"`
}

// serverConfig is what a full state says of a link: requirements, which a node
// merges with its local credentials. Nodes of an older generation read it as a
// client configuration; the last three keys are for them, and an unset timeout
// or backoff must be absent.
type serverConfig struct {
	Endpoint       string           `json:"endpoint"`
	TLSRequired    bool             `json:"tls_required"`
	AuthMethod     any              `json:"auth_method"`
	Timeout        *uint32          `json:"timeout,omitempty"`
	Backoff        *uint32          `json:"backoff,omitempty"`
	Keepalive      *keepaliveConfig `json:"keepalive,omitempty"`
	LinkID         string           `json:"link_id"`
	ConnectionType string           `json:"connection_type"`
	TLS            tlsConfig        `json:"tls"`
}

// ClientConfig renders a link for an increment: self-contained, with bounded
// dialling. The settings that the fleet enforces may be nil.
func ClientConfig(link *fsm.Link, enforced *slimcppb.EnforcedConnection) string {
	return marshal(boundedConfig(link, enforced))
}

func boundedConfig(link *fsm.Link, enforced *slimcppb.EnforcedConnection) clientConfig {
	config := clientConfig{
		Endpoint:       EndpointURL(link),
		LinkID:         link.ID,
		ConnectionType: connectionType,
		TLS:            tlsConfig{Insecure: !link.TLSRequired},
		ConnectTimeout: durationString(dialTimeout(link, enforced)),
		RequestTimeout: durationString(requestTimeout),
		Backoff:        backoffConfig{Type: "fixed_interval", Interval: durationString(connectInterval)},
		Keepalive:      keepaliveOf(enforced),
	}
	// A node takes no routes while it dials, those of a detour included. So it tries once more
	// by itself only where a failure would be news.
	if link.Failures == 0 {
		config.Backoff.MaxAttempts = 1
	}
	if enforced.GetBackoffMs() > 0 {
		config.Backoff.Interval = durationString(milliseconds(uint64(enforced.GetBackoffMs())))
	}
	return config
}

func dialTimeout(link *fsm.Link, enforced *slimcppb.EnforcedConnection) time.Duration {
	switch {
	case enforced.GetTimeoutMs() > 0:
		return milliseconds(uint64(enforced.GetTimeoutMs()))
	case link.Failures > 0:
		return redialTimeout
	}
	return connectTimeout
}

// TestWasSlow reports whether a test dial has taken so long that the node's own timeout, which is 2 s in the
// files of "group join", may not do for the real dial.
func TestWasSlow(took time.Duration) bool { return took > connectTimeout/2 }

// AfterSlowTest returns the settings for the real dial that follows such a test. It gets the time of a redial.
func AfterSlowTest(enforced *slimcppb.EnforcedConnection) *slimcppb.EnforcedConnection {
	return withTimeout(enforced, redialTimeout)
}

// ShortRedial returns the settings for a redial that gets only the time of a first dial.
func ShortRedial(enforced *slimcppb.EnforcedConnection) *slimcppb.EnforcedConnection {
	return withTimeout(enforced, connectTimeout)
}

// withTimeout leaves a timeout that an operator has set.
func withTimeout(enforced *slimcppb.EnforcedConnection, timeout time.Duration) *slimcppb.EnforcedConnection {
	changed := &slimcppb.EnforcedConnection{}
	proto.Merge(changed, enforced)
	if changed.GetTimeoutMs() == 0 {
		changed.TimeoutMs = new(uint32(timeout.Milliseconds()))
	}
	return changed
}

// TestDial renders a dial that only finds out whether a link's endpoint answers (protocol C7).
// Its request times out at once, so it carries no message and needs no trust in the certificate.
func TestDial(link *fsm.Link, enforced *slimcppb.EnforcedConnection) *controllerpb.Connection {
	return testDial(link, enforced, "")
}

// SecondTestDial renders the test that follows one which has failed after some time, or nil. A node
// speaks only one version of TLS in a dial, and does not say why the dial failed. So the endpoint may
// have refused TLS 1.3, unless it was silent until the timeout.
//
// A detour waits for a link's first failure, so that one is not put off.
func SecondTestDial(link *fsm.Link, enforced *slimcppb.EnforcedConnection, took time.Duration) *controllerpb.Connection {
	if !link.TLSRequired || link.Failures == 0 || took >= dialTimeout(link, enforced) {
		return nil
	}
	return testDial(link, enforced, "tls1.2")
}

func testDial(link *fsm.Link, enforced *slimcppb.EnforcedConnection, tlsVersion string) *controllerpb.Connection {
	config := boundedConfig(link, enforced)
	config.LinkID, config.TLS.SkipVerify, config.Keepalive = testLinkPrefix+link.ID, link.TLSRequired, nil
	config.RequestTimeout, config.Backoff.MaxAttempts = durationString(time.Nanosecond), 0
	config.TLS.Version = tlsVersion
	return &controllerpb.Connection{LinkId: config.LinkID, ConfigData: marshal(config)}
}

// unreachable is a node's word for every failure of TCP or TLS.
const unreachable = "configuration error"

// TestFailed reports whether a node's answer to a test dial says that TCP or TLS failed. An
// answer in unknown words is no failure, so that a new release of the nodes still gets its links.
func TestFailed(ack *controllerpb.ConnectionAck) bool {
	return strings.Contains(ack.GetErrorMsg(), unreachable)
}

// DialError is a node's answer to a dial, for people.
func DialError(link *fsm.Link, ack *controllerpb.ConnectionAck) string {
	return strings.Replace(ack.GetErrorMsg(), unreachable,
		`unreachable, or TLS failed (the node's "`+unreachable+`"): check the external_endpoint of node `+link.EndpointNode, 1)
}

// IsOurs reports whether this cluster had a connection made, as a link or by a test dial that
// was answered before its request timed out.
func IsOurs(view *fsm.View, linkID string) bool {
	return view.OwnLinkID(strings.TrimPrefix(linkID, testLinkPrefix))
}

// Enforced returns the settings with which a link is dialled: those of its groups, else the fleet's,
// and by default a keepalive. A keepalive leads to more dials, so a link whose dial has no bound gets
// it only where the state can remember its test dials.
func Enforced(view *fsm.View, link *fsm.Link) *slimcppb.EnforcedConnection {
	configured := view.ConnectionSettings(link.SourceGroup, link.DestGroup)
	if configured.GetKeepalive() != nil || configured.GetNoKeepalive() || link.NeedsCredentials() && view.ActiveSchema() < fsm.FlowSchema {
		return configured
	}
	enforced := &slimcppb.EnforcedConnection{
		Keepalive: &slimcppb.Keepalive{TcpKeepaliveMs: 10_000, Http2KeepaliveMs: 3000, TimeoutMs: 5000, KeepAliveWhileIdle: true},
	}
	proto.Merge(enforced, configured)
	return enforced
}

// ServerConfig renders a link for a full state, and for listings. The settings
// that the fleet enforces may be nil.
func ServerConfig(link *fsm.Link, enforced *slimcppb.EnforcedConnection) string {
	config := serverConfig{
		Endpoint:       EndpointURL(link),
		TLSRequired:    link.TLSRequired,
		AuthMethod:     authMethod(link),
		Keepalive:      keepaliveOf(enforced),
		LinkID:         link.ID,
		ConnectionType: connectionType,
		TLS:            tlsConfig{Insecure: !link.TLSRequired},
	}
	if enforced != nil {
		config.Timeout, config.Backoff = enforced.TimeoutMs, enforced.BackoffMs
	}
	return marshal(config)
}

// Connection builds the wire form of a link with a configuration from
// ClientConfig, ServerConfig or KeepConfig.
func Connection(link *fsm.Link, config string) *controllerpb.Connection {
	return &controllerpb.Connection{LinkId: link.ID, ConfigData: config}
}

// Route builds the wire form of a route over a link.
func Route(name fsm.Name, linkID string) *controllerpb.Route {
	return &controllerpb.Route{Name: name.Wire(), LinkId: &linkID}
}

// EndpointURL is what the source of a link dials: the endpoint with a scheme. A
// node may have been configured with one, which must not be doubled.
func EndpointURL(link *fsm.Link) string {
	host := withoutScheme(link.Endpoint)
	if link.TLSRequired {
		return "https://" + host
	}
	return "http://" + host
}

func withoutScheme(endpoint string) string {
	for _, scheme := range []string{"http://", "https://"} {
		endpoint = strings.TrimPrefix(endpoint, scheme)
	}
	return endpoint
}

// CanDial reports whether a node could make an address of an external endpoint. Nodes
// take a URL of ASCII characters; without a port they dial the one of the scheme.
func CanDial(external string) bool {
	address := withoutScheme(external)
	if strings.Contains(address, "://") || strings.ContainsAny(address, "\"<>\\^`{|}") || strings.ContainsFunc(address, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return false
	}
	parsed, err := url.Parse("http://" + address)
	if err != nil || parsed.Hostname() == "" || strings.Contains(parsed.Hostname(), ":") != strings.HasPrefix(parsed.Host, "[") {
		return false
	}
	if parsed.Port() == "" {
		return !strings.HasSuffix(parsed.Host, ":")
	}
	port, err := strconv.ParseUint(parsed.Port(), 10, 16)
	return err == nil && port > 0
}

func authMethod(link *fsm.Link) any {
	switch link.AuthMethod {
	case slimcppb.AuthMethod_AUTH_METHOD_SPIRE:
		return map[string]any{"spire": map[string]string{"trust_domain": link.TrustDomain}}
	case slimcppb.AuthMethod_AUTH_METHOD_BASIC:
		return "basic"
	case slimcppb.AuthMethod_AUTH_METHOD_JWT:
		return "jwt"
	case slimcppb.AuthMethod_AUTH_METHOD_OIDC:
		return "oidc"
	}
	return "none"
}

func keepaliveOf(enforced *slimcppb.EnforcedConnection) *keepaliveConfig {
	keepalive := enforced.GetKeepalive()
	if keepalive == nil {
		return nil
	}
	return &keepaliveConfig{
		TCPKeepalive:       durationString(milliseconds(keepalive.GetTcpKeepaliveMs())),
		HTTP2Keepalive:     durationString(milliseconds(keepalive.GetHttp2KeepaliveMs())),
		Timeout:            durationString(milliseconds(keepalive.GetTimeoutMs())),
		KeepAliveWhileIdle: keepalive.GetKeepAliveWhileIdle(),
	}
}

func milliseconds(n uint64) time.Duration { return time.Duration(n) * time.Millisecond }

// durationString renders a duration as nodes read it: one number and the largest
// unit that divides it.
func durationString(d time.Duration) string {
	units := []struct {
		length time.Duration
		name   string
	}{
		{7 * 24 * time.Hour, "w"}, {24 * time.Hour, "d"}, {time.Hour, "h"}, {time.Minute, "m"},
		{time.Second, "s"}, {time.Millisecond, "ms"},
	}
	if d == 0 {
		return "0s"
	}
	for _, unit := range units {
		if d%unit.length == 0 {
			return fmt.Sprintf("%d%s", d/unit.length, unit.name)
		}
	}
	return fmt.Sprintf("%dns", d)
}

// marshal encodes one of the structs above, which cannot fail.
func marshal(config any) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(config); err != nil {
		return KeepConfig
	}
	return strings.TrimSuffix(text.String(), "\n")
}
