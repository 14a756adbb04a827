package simulator

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
)

const (
	remote   = controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE
	edge     = controllerpb.ConnectionType_CONNECTION_TYPE_EDGE
	peer     = controllerpb.ConnectionType_CONNECTION_TYPE_PEER
	local    = controllerpb.ConnectionType_CONNECTION_TYPE_LOCAL
	outgoing = controllerpb.ConnectionDirection_CONNECTION_DIRECTION_OUTGOING
	incoming = controllerpb.ConnectionDirection_CONNECTION_DIRECTION_INCOMING
)

// ClientConfig has the settings for opening a connection.
type ClientConfig struct {
	Endpoint string // with scheme; https means TLS
	LinkID   string
	Type     controllerpb.ConnectionType
	Backoff  Backoff

	timeout   time.Duration // of one attempt to connect; 0: none
	keepalive time.Duration // time until a silent connection is closed; 0: no keepalive
	// requestTimesOut is true if the request timeout is too short for any response, so that no
	// connection is made.
	requestTimesOut  bool
	usesNodeSettings bool // the node's own configuration file applies to the dial, as for a link in a full state
	tls12            bool // the dial speaks TLS 1.2, and not 1.3
}

// Backoff sets the delay between attempts to connect. The zero value is the default of real nodes:
// random delays, and no limit on retries.
type Backoff struct {
	Interval time.Duration // fixed wait; 0: random waits
	First    time.Duration // longest first random wait; 0: 100 ms
	Longest  time.Duration // longest later random wait; 0: 1 s
	Bounded  bool          // give up after Retries further attempts
	Retries  uint64
}

// delayBefore returns the delay before the given retry, counted from 1, or false if that retry exceeds the limit.
func (b Backoff) delayBefore(retry uint64) (time.Duration, bool) {
	switch {
	case b.Bounded && retry > b.Retries:
		return 0, false
	case b.Interval > 0:
		return b.Interval, true
	case retry == 1:
		return rand.N(cmp.Or(b.First, 100*time.Millisecond)), true
	default:
		return rand.N(cmp.Or(b.Longest, time.Second)), true
	}
}

// deltaConfigJSON is the JSON of a link's settings (config_data) in a command that is not a full state.
// Without a connection_type the node treats the connection as an application's ("edge"), even if the
// sender meant a link ("remote").
type deltaConfigJSON struct {
	Endpoint       *string         `json:"endpoint"`
	LinkID         string          `json:"link_id"`
	ConnectionType string          `json:"connection_type"`
	ConnectTimeout string          `json:"connect_timeout"`
	RequestTimeout string          `json:"request_timeout"`
	Backoff        json.RawMessage `json:"backoff"`
	Keepalive      keepaliveJSON   `json:"keepalive"`
	TLS            struct {
		Version string `json:"tls_version"`
	} `json:"tls"`
}

// keepaliveJSON has the keepalive settings of a link, in a deltaConfigJSON or a fullStateConfigJSON.
type keepaliveJSON struct {
	Interval string `json:"http2_keepalive"`
	Timeout  string `json:"timeout"`
}

// detectionTime returns how long the keepalive takes to detect a silent connection, or 0 without a keepalive.
func (k keepaliveJSON) detectionTime() time.Duration {
	interval, _ := parseDuration(k.Interval) // a duration in days or weeks does not parse, and counts as 0
	timeout, _ := parseDuration(k.Timeout)
	return interval + timeout
}

// backoffJSON is the backoff in a deltaConfigJSON.
type backoffJSON struct {
	Type        string  `json:"type"`
	Interval    string  `json:"interval"`
	Base        uint64  `json:"base"` // ms
	MaxDelay    string  `json:"max_delay"`
	MaxAttempts *uint64 `json:"max_attempts"`
}

// fullStateConfigJSON is the JSON of a link's settings (config_data) in a full state.
type fullStateConfigJSON struct {
	Endpoint    *string         `json:"endpoint"`
	TLSRequired *bool           `json:"tls_required"`
	AuthMethod  json.RawMessage `json:"auth_method"`
	Backoff     *uint64         `json:"backoff"` // ms
	Timeout     uint32          `json:"timeout"` // ms
	Keepalive   keepaliveJSON   `json:"keepalive"`
}

// connectionTypes maps the values of connection_type to their types. An absent value means edge.
var connectionTypes = map[string]controllerpb.ConnectionType{
	"": edge, "edge": edge, "remote": remote, "peer": peer, "local": local,
}

func parseDeltaConfig(text string) (ClientConfig, error) {
	var parsed deltaConfigJSON
	if err := decodeConfig(text, &parsed); err != nil {
		return ClientConfig{}, err
	}
	if parsed.Endpoint == nil {
		return ClientConfig{}, missingFieldError("endpoint", text)
	}
	kind, known := connectionTypes[parsed.ConnectionType]
	if !known {
		return ClientConfig{}, fmt.Errorf("unknown variant `%s`, expected one of `local`, `remote`, `peer`, `edge`", parsed.ConnectionType)
	}
	backoff, err := parseBackoff(parsed.Backoff, text)
	if err != nil {
		return ClientConfig{}, err
	}
	timeout, err := parseDuration(parsed.ConnectTimeout)
	if err != nil {
		return ClientConfig{}, err
	}
	request, err := parseDuration(parsed.RequestTimeout)
	if err != nil {
		return ClientConfig{}, err
	}
	return ClientConfig{
		Endpoint: *parsed.Endpoint, LinkID: parsed.LinkID, Type: kind, Backoff: backoff,
		timeout: timeout, keepalive: parsed.Keepalive.detectionTime(), requestTimesOut: request > 0 && request < time.Microsecond,
		tls12: parsed.TLS.Version == "tls1.2",
	}, nil
}

// errRequestTimeout is the error that a node reports if TCP and TLS succeed but its request times out.
var errRequestTimeout = errors.New("grpc error")

func parseBackoff(raw json.RawMessage, text string) (Backoff, error) {
	if len(raw) == 0 || string(raw) == "null" {
		return Backoff{}, nil
	}
	if raw[0] != '{' {
		return Backoff{}, fmt.Errorf("invalid type: integer `%s`, expected internally tagged enum BackoffConfig at line 1 column %d", raw, len(text))
	}
	var parsed backoffJSON
	if err := decodeConfig(string(raw), &parsed); err != nil {
		return Backoff{}, err
	}
	backoff := Backoff{First: time.Duration(parsed.Base) * time.Millisecond}
	if parsed.MaxAttempts != nil {
		backoff.Bounded, backoff.Retries = true, *parsed.MaxAttempts
	}
	var err error
	switch parsed.Type {
	case "exponential":
		backoff.Longest, err = parseDuration(parsed.MaxDelay)
	case "fixed_interval":
		backoff.Interval, err = parseDuration(parsed.Interval)
	default:
		err = fmt.Errorf("unknown variant `%s`, expected `exponential` or `fixed_interval`", parsed.Type)
	}
	return backoff, err
}

// parseDuration parses the duration formats that Go and real nodes have in common. An empty text and
// "0y", which nodes write for zero, are 0.
func parseDuration(text string) (time.Duration, error) {
	if text == "" || text == "0y" {
		return 0, nil
	}
	return time.ParseDuration(text)
}

// errCredentials means that the node has no credentials for an endpoint. Unlike the other configuration
// errors, it is reported without a prefix such as "Failed to parse config".
var errCredentials = errors.New("no local credentials configured")

// parseFullStateConfig parses the config_data of a link in a full state. withCredentials reports whether
// the node has credentials of its own for an endpoint.
func parseFullStateConfig(linkID, text string, withCredentials func(endpoint string) bool) (ClientConfig, error) {
	var parsed fullStateConfigJSON
	if err := decodeConfig(text, &parsed); err != nil {
		return ClientConfig{}, wrapParseError(err)
	}
	switch {
	case parsed.Endpoint == nil:
		return ClientConfig{}, wrapParseError(missingFieldError("endpoint", text))
	case parsed.TLSRequired == nil:
		return ClientConfig{}, wrapParseError(missingFieldError("tls_required", text))
	case len(parsed.AuthMethod) == 0:
		return ClientConfig{}, wrapParseError(missingFieldError("auth_method", text))
	}
	if err := checkAuthMethod(parsed, withCredentials); err != nil {
		return ClientConfig{}, err
	}
	config := ClientConfig{
		Endpoint: *parsed.Endpoint, LinkID: linkID, Type: remote,
		timeout: time.Duration(parsed.Timeout) * time.Millisecond, keepalive: parsed.Keepalive.detectionTime(), usesNodeSettings: true,
	}
	if parsed.Backoff != nil {
		config.Backoff.Interval = time.Duration(*parsed.Backoff) * time.Millisecond
	}
	return config, nil
}

func checkAuthMethod(parsed fullStateConfigJSON, withCredentials func(endpoint string) bool) error {
	switch method := string(parsed.AuthMethod); {
	case method == `"none"`:
		return nil
	case method == `"basic"`, method == `"jwt"`, method == `"oidc"`:
		if !withCredentials(*parsed.Endpoint) {
			return fmt.Errorf("%w for %s", errCredentials, *parsed.Endpoint)
		}
		return nil
	case strings.Contains(method, `"spire"`):
		if !*parsed.TLSRequired {
			return errors.New("Failed to merge connection config to client config: TLS needs to be enabled to use Spire") //nolint:staticcheck // a node's own words
		}
		return nil
	default:
		return wrapParseError(fmt.Errorf("unknown variant %s, expected one of `none`, `basic`, `jwt`, `spire`, `oidc`", method))
	}
}

func decodeConfig(text string, into any) error {
	if err := json.Unmarshal([]byte(text), into); err != nil {
		if syntax := new(json.SyntaxError); errors.As(err, &syntax) {
			return fmt.Errorf("expected value at line 1 column %d", max(syntax.Offset, 1))
		}
		return err
	}
	return nil
}

func missingFieldError(field, text string) error {
	return fmt.Errorf("missing field `%s` at line 1 column %d", field, len(text))
}

func wrapParseError(err error) error {
	return fmt.Errorf("Failed to parse config: %w", err) //nolint:staticcheck // a node's own words
}

// realSettingsBytes is the size of the config_data that a real node lists for a link without TLS.
const realSettingsBytes = 930

// listedConfigData returns the settings (config_data) that a node lists for a connection that it
// dialled. With NetworkOptions.FullSettings they are padded with spaces to a real node's size.
func (w *Network) listedConfigData(config ClientConfig) string {
	if w.padsListedSettings {
		return fmt.Sprintf("%-*s", realSettingsBytes, config.configData())
	}
	return config.configData()
}

// configData returns the config_data that a node lists for a connection that it dialled.
func (c ClientConfig) configData() string {
	type tls struct {
		Insecure bool `json:"insecure"`
	}
	var keepalive *struct{}
	if c.keepalive > 0 {
		keepalive = &struct{}{}
	}
	text, err := json.Marshal(struct {
		Type      string    `json:"connection_type"`
		Endpoint  string    `json:"endpoint"`
		LinkID    string    `json:"link_id"`
		TLS       tls       `json:"tls"`
		Keepalive *struct{} `json:"keepalive,omitempty"`
	}{strings.ToLower(strings.TrimPrefix(c.Type.String(), "CONNECTION_TYPE_")), c.Endpoint, c.LinkID, tls{!c.usesTLS()}, keepalive})
	if err != nil {
		return "{}"
	}
	return string(text)
}

func (c ClientConfig) usesTLS() bool {
	return strings.HasPrefix(strings.ToLower(c.Endpoint), "https://")
}

// address is the endpoint without scheme.
func (c ClientConfig) address() string {
	return normalizeEndpoint(c.Endpoint)
}

func normalizeEndpoint(endpoint string) string {
	endpoint = strings.ToLower(strings.TrimSpace(endpoint))
	endpoint = strings.TrimPrefix(endpoint, "http://")
	endpoint = strings.TrimPrefix(endpoint, "https://")
	return strings.TrimSuffix(endpoint, "/")
}
