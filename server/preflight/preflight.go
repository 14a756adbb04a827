package preflight

import (
	"errors"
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

	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/auth/login"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/northbound/fleetdoc"
)

const (
	// maxCommandBytes is a copy of cluster.MaxCommandBytes. Importing that package would link Raft into slimctl.
	maxCommandBytes = 512 << 10
	// envelopeBytes is the allowance for the other fields of a Raft command that carries a fleet configuration.
	envelopeBytes = 512
	// The bytes that encryption adds to a secret: the key's id in hex, and a nonce and a tag.
	keyIDBytes      = 16
	encryptionBytes = chacha20poly1305.NonceSizeX + chacha20poly1305.Overhead
	// maxSocketPath is the longest path of a Unix socket on Linux, in bytes.
	maxSocketPath = 107
)

// checker collects the problems of one file.
type checker struct {
	file     string
	problems []input.Problem
	bindings []binding
}

// binding is a TCP port that a replica listens on.
type binding struct{ key, host, port string }

// Check returns the problems that would keep a replica with these settings from starting. file is named
// in each problem.
func Check(file string, settings *config.Config) []input.Problem {
	c := &checker{file: file}
	for _, listener := range slices.Concat(settings.Northbound, settings.Southbound) {
		c.checkEndpoint(listener.Key, listener.Endpoint)
		c.checkTLS(listener.Key+".tls", listener.TLS)
		c.checkAuth(listener.Key+".auth", listener.Auth)
	}
	if cluster := settings.Cluster; cluster != nil {
		c.checkEndpoint("cluster", cluster.Endpoint)
		c.checkTLS("cluster.tls", cluster.TLS)
	}
	if settings.Admin.Enabled && settings.Admin.Named {
		c.checkEndpoint("admin", settings.Admin.Endpoint)
	}
	if collector := settings.Tracing.OpenTelemetry; collector != nil {
		c.checkCASource("tracing.opentelemetry.grpc.tls.ca_source", collector.CA)
	}
	if socket := settings.RegistrationAuth.SocketPath; socket != config.Keep {
		c.checkSPIRESocket("topology.registration_auth", socket)
	}
	c.checkFleetConfig(settings)
	return c.problems
}

func (c *checker) addProblem(key string, err error) {
	if err != nil {
		c.problems = append(c.problems, input.Problem{File: c.file, Key: key, Text: err.Error(), Warning: input.IsSkippedBlock(err)})
	}
}

func (c *checker) checkEndpoint(key string, endpoint config.Endpoint) {
	if endpoint.Network == "unix" {
		if len(endpoint.Address) > maxSocketPath {
			c.addProblem(key+".endpoint", fmt.Errorf("the path of a socket has %d bytes: accepted: at most %d", len(endpoint.Address), maxSocketPath))
		}
		return
	}
	host, port, _ := net.SplitHostPort(endpoint.Address) // The address was validated when the file was loaded.
	if port = strings.TrimLeft(port, "0"); port == "" {
		return // For port 0 the system chooses a free port.
	}
	if address, err := netip.ParseAddr(host); err == nil && address.IsUnspecified() {
		host = ""
	} else if strings.EqualFold(host, "localhost") {
		host = "127.0.0.1"
	}
	if at := slices.IndexFunc(c.bindings, func(b binding) bool { return b.port == port && (b.host == host || b.host == "" || host == "") }); at >= 0 {
		c.addProblem(key+".endpoint", fmt.Errorf("%s is the port of %s, and their addresses overlap: accepted: another port", port, c.bindings[at].key))
		return
	}
	c.bindings = append(c.bindings, binding{key, host, port})
}

func (c *checker) checkTLS(key string, settings config.ServerTLS) {
	if settings.Insecure {
		return
	}
	if source := settings.Source; source.Type == config.SourcePEM {
		_, err := input.ParseKeyPair([]byte(source.CertPEM), []byte(source.KeyPEM.Reveal()))
		c.addProblem(key+".source", err)
	}
	c.checkSPIRESocket(key+".source", settings.Source.SPIRE.SocketPath)
	c.checkCASource(key+".client_ca", settings.ClientCA)
}

func (c *checker) checkCASource(key string, source config.CASource) {
	if source.Type == config.SourcePEM {
		_, err := input.ParseCertificates([]byte(source.PEM))
		c.addProblem(key, err)
	}
	c.checkSPIRE(key, source.SPIRE)
}

func (c *checker) checkAuth(key string, settings config.Auth) {
	if settings.Type == config.AuthJWT && settings.JWT.Key.Data != "" {
		settings.JWT.CAFile = ""
		_, err := login.New(key, settings, nil, hclog.NewNullLogger())
		if setting, ok := errors.AsType[*login.SettingError](err); ok {
			err = setting.Cause
		}
		c.addProblem(key+".key", err)
	}
	c.checkSPIRE(key, settings.SPIRE)
}

func (c *checker) checkSPIRE(key string, settings config.SPIRE) {
	c.checkSPIRESocket(key, settings.SocketPath)
	for _, name := range settings.TrustDomains {
		if _, err := spiffeid.TrustDomainFromString(name); err != nil {
			c.addProblem(key+".trust_domains", fmt.Errorf("value %.80q: %w", name, err))
		}
	}
}

func (c *checker) checkSPIRESocket(key, address string) {
	if address != "" && workloadapi.ValidateAddress(address) != nil {
		c.addProblem(key+".socket_path", fmt.Errorf("value %.80q: accepted: /PATH, unix:///PATH, tcp://IP:PORT", address))
	}
}

// checkFleetConfig validates the fleet configuration, and checks that it fits into one command of the Raft log.
func (c *checker) checkFleetConfig(settings *config.Config) {
	fleet := fleetdoc.WithDummySecrets(settings.Fleet())
	for _, problem := range fsm.FleetProblems(fleet) {
		c.addProblem("topology", fmt.Errorf("%s", problem))
	}
	if len(settings.EncryptionKeys) > 0 {
		for _, secret := range fleet.GetSecrets() {
			secret.KeyId, secret.Secret = strings.Repeat("0", keyIDBytes), append(secret.Secret, make([]byte, encryptionBytes)...)
		}
	}
	if size := proto.Size(fleet) + envelopeBytes; size > maxCommandBytes {
		c.addProblem("topology", fmt.Errorf("the fleet configuration has %d bytes: accepted: %d KiB; "+
			`write segments with $group or a template, or add secrets with "slim-cp group add"`, size, maxCommandBytes>>10))
	}
}
