package preflight

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spiffe/go-spiffe/v2/spiffeid"
	"github.com/spiffe/go-spiffe/v2/workloadapi"
	"golang.org/x/crypto/chacha20poly1305"
	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/auth/login"
	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/config/fleetconfig"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/fleetdoc"
	"github.com/slim-cp/slim-cp/internal/input"
)

const (
	// maxCommandBytes is cluster.MaxCommandBytes. Importing that would link Raft into slimctl.
	maxCommandBytes = 512 << 10
	// envelopeBytes is room for what a command holds beside a fleet configuration.
	envelopeBytes = 512
	// An encrypted secret has a key's id in hex, and a nonce and a tag beside its value.
	keyIDBytes      = 16
	encryptionBytes = chacha20poly1305.NonceSizeX + chacha20poly1305.Overhead
	// maxSocketPath is what Linux takes for a Unix socket.
	maxSocketPath = 107
)

// checker collects the problems of one file.
type checker struct {
	file     string
	problems []config.Problem
	bound    []binding
}

// binding is a TCP port that a replica listens on.
type binding struct{ key, host, port string }

// Check returns the problems of the settings that a file gave.
func Check(file string, settings *config.Config) []config.Problem {
	c := &checker{file: file}
	for _, listener := range slices.Concat(settings.Northbound, settings.Southbound) {
		c.endpoint(listener.Key, listener.Endpoint)
		c.tls(listener.Key+".tls", listener.TLS)
		c.auth(listener.Key+".auth", listener.Auth)
	}
	if cluster := settings.Cluster; cluster != nil {
		c.endpoint("cluster", cluster.Endpoint)
		c.tls("cluster.tls", cluster.TLS)
	}
	if settings.Admin.Enabled && settings.Admin.Named {
		c.endpoint("admin", settings.Admin.Endpoint)
	}
	if collector := settings.Tracing.OpenTelemetry; collector != nil {
		c.authorities("tracing.opentelemetry.grpc.tls.ca_source", collector.CA)
	}
	if socket := settings.RegistrationAuth.SocketPath; socket != config.Keep {
		c.socket("topology.registration_auth", socket)
	}
	c.fleet(settings)
	return c.problems
}

func (c *checker) fail(key string, err error) {
	if err != nil {
		c.problems = append(c.problems, config.Problem{File: c.file, Key: key, Text: strings.TrimPrefix(err.Error(), key+": "), Warning: input.Skipped(err)})
	}
}

func (c *checker) endpoint(key string, endpoint config.Endpoint) {
	if endpoint.Network == "unix" {
		if len(endpoint.Address) > maxSocketPath {
			c.fail(key+".endpoint", fmt.Errorf("the path of a socket has %d bytes: accepted: at most %d", len(endpoint.Address), maxSocketPath))
		}
		return
	}
	host, port, _ := net.SplitHostPort(endpoint.Address) // The file was checked.
	if port = strings.TrimLeft(port, "0"); port == "" {
		return // The system chooses one.
	}
	if address, err := netip.ParseAddr(host); err == nil && address.IsUnspecified() {
		host = ""
	} else if strings.EqualFold(host, "localhost") {
		host = "127.0.0.1"
	}
	if at := slices.IndexFunc(c.bound, func(b binding) bool { return b.port == port && (b.host == host || b.host == "" || host == "") }); at >= 0 {
		c.fail(key+".endpoint", fmt.Errorf("%s is the port of %s, and their addresses overlap: accepted: another port", port, c.bound[at].key))
		return
	}
	c.bound = append(c.bound, binding{key, host, port})
}

func (c *checker) tls(key string, settings config.ServerTLS) {
	if settings.Insecure {
		return
	}
	if source := settings.Source; source.Type == config.SourcePEM {
		_, err := input.KeyPair([]byte(source.CertPEM), []byte(source.KeyPEM.Reveal()))
		c.fail(key+".source", err)
	}
	c.socket(key+".source", settings.Source.SPIRE.SocketPath)
	c.authorities(key+".client_ca", settings.ClientCA)
}

func (c *checker) authorities(key string, source config.CASource) {
	if source.Type == config.SourcePEM {
		_, err := input.Certificates([]byte(source.PEM))
		c.fail(key, err)
	}
	c.spire(key, source.SPIRE)
}

func (c *checker) auth(key string, settings config.Auth) {
	if settings.Type == config.AuthJWT && settings.JWT.Key.Data != "" {
		settings.JWT.CAFile = ""
		_, err := login.New(key, settings, nil, hclog.NewNullLogger())
		c.fail(key+".key", err)
	}
	c.spire(key, settings.SPIRE)
}

func (c *checker) spire(key string, settings config.SPIRE) {
	c.socket(key, settings.SocketPath)
	for _, name := range settings.TrustDomains {
		if _, err := spiffeid.TrustDomainFromString(name); err != nil {
			c.fail(key+".trust_domains", fmt.Errorf("value %.80q: %w", name, err))
		}
	}
}

func (c *checker) socket(key, address string) {
	if address != "" && workloadapi.ValidateAddress(address) != nil {
		c.fail(key+".socket_path", fmt.Errorf("value %.80q: accepted: /PATH, unix:///PATH, tcp://IP:PORT", address))
	}
}

// fleet measures the fleet configuration as it would enter the log.
func (c *checker) fleet(settings *config.Config) {
	fleet := fleetdoc.WithStandIns(fleetconfig.FromSettings(settings))
	for _, problem := range fsm.FleetProblems(fleet) {
		c.fail("topology", fmt.Errorf("%s", problem))
	}
	if len(settings.EncryptionKeys) > 0 {
		for _, secret := range fleet.GetSecrets() {
			secret.KeyId, secret.Secret = strings.Repeat("0", keyIDBytes), append(secret.Secret, make([]byte, encryptionBytes)...)
		}
	}
	if size := proto.Size(fleet) + envelopeBytes; size > maxCommandBytes {
		c.fail("topology", fmt.Errorf("the fleet configuration has %d bytes: accepted: %d KiB; "+
			`write segments with $group or a template, or add secrets with "slim-cp group add"`, size, maxCommandBytes>>10))
	}
}
