package config

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"os"
	"strings"
)

// Tracing configures logging and the export of traces.
type Tracing struct {
	LogLevel           string // trace, debug, info, warn, error
	Format             LogFormat
	DisplayThreadNames bool
	DisplayThreadIDs   bool
	OpenTelemetry      *OpenTelemetry // nil: no traces are exported
}

// LogFormat is how log lines are written.
type LogFormat string

// Formats of the log.
const (
	LogText LogFormat = "text"
	LogJSON LogFormat = "json"
)

// OpenTelemetry is the export of traces to a collector, by OTLP over gRPC.
type OpenTelemetry struct {
	Address  string            // host:port
	Insecure bool              // plaintext
	CA       CASource          // if unset, the system's CAs are used
	Source   CertificateSource // if unset, no client certificate is sent
	Headers  map[string]Secret

	ServiceName    string
	ServiceVersion string // if empty, the binary's version
	Environment    string
	SamplePercent  int
}

func (t *Tracing) decode(v value) {
	var filters []string
	v.decodeStrictMap(fields{
		"log_level":            logLevel(&t.LogLevel),
		"display_thread_names": boolean(&t.DisplayThreadNames),
		"display_thread_ids":   boolean(&t.DisplayThreadIDs),
		"filters":              strList(&filters), // ignored: the filters name upstream's Rust crates
		"opentelemetry":        optional(openTelemetry(&t.OpenTelemetry)),
		"format":               choice(&t.Format, map[string]LogFormat{"text": LogText, "json": LogJSON}),
	})
}

// logLevel decodes the log level. As in upstream, an unknown level means info.
func logLevel(to *string) decodeFunc {
	return func(v value) {
		const accepted = "trace, debug, info, warn, error"
		text, ok := v.text()
		level := strings.ToLower(text)
		switch {
		case !ok:
			v.rejectValue(accepted, true)
		case level == "trace", level == "debug", level == "info", level == "warn", level == "error":
			*to = level
		default:
			v.warn(fmt.Sprintf("value %s: accepted: %s; info is used", v.quotedSource(), accepted))
		}
	}
}

func openTelemetry(to **OpenTelemetry) decodeFunc {
	return func(v value) {
		o := &OpenTelemetry{Address: "localhost:4317", Insecure: true, ServiceName: cmp.Or(os.Getenv("OTEL_SERVICE_NAME"), "slim-cp"), SamplePercent: 100}
		var enabled bool
		var seconds int
		known := fields{
			"enabled":               boolean(&enabled),
			"grpc":                  optional(func(v value) { v.decodeCollector(o) }),
			"service_name":          anyStr(&o.ServiceName),
			"service_version":       anyStr(&o.ServiceVersion),
			"environment":           anyStr(&o.Environment),
			"sample_percent":        integer(&o.SamplePercent, 0, 100),
			"metrics_interval_secs": integer(&seconds, 0, math.MaxInt32),
		}
		if found := v.readObject(); found.has("grpc") && (!found.hasValue("enabled") || strings.EqualFold(found.keys["enabled"].node.Value, "false")) {
			known["grpc"] = ignore // errors in a disabled section must not keep a replica from starting
		}
		if found := v.decodeStrictMap(known); enabled {
			found.fillCollectorFromEnv(o)
			*to = o
		}
	}
}

// decodeCollector decodes the collector's settings, which have the form of upstream's gRPC client
// settings. The endpoint's scheme decides whether TLS is used; without a scheme, tls.insecure decides.
func (v value) decodeCollector(o *OpenTelemetry) {
	endpoint, insecure := "http://"+o.Address, false
	found := v.decodeMap(fields{
		"endpoint": nonEmptyStr(&endpoint, acceptedCollector),
		"headers":  optional(headers(&o.Headers)),
		"tls": optional(func(v value) {
			v.decodeMap(fields{"insecure": boolean(&insecure), "ca_source": o.CA.decode, "source": o.Source.decode})
		}),
	})
	if !o.setEndpoint(endpoint, insecure) {
		found.failAt("endpoint", "not an address: accepted: "+acceptedCollector)
	}
	if !found.has("endpoint") {
		v.endpointFromEnvironment(o, insecure)
	}
	switch {
	case o.CA.Type == SourceSPIRE || o.Source.Type == SourceSPIRE:
		found.failAt("tls", "SPIRE is not supported for the collector: accepted: file, pem")
	case o.Insecure && (o.CA.Type != SourceNone || o.Source.Type != SourceNone):
		found.failAt("tls", "certificates for a plaintext endpoint: accepted: an endpoint with https://")
	}
}

const acceptedCollector = "http://HOST[:PORT], https://HOST[:PORT] or HOST:PORT"

// setEndpoint sets the collector's address and whether it uses TLS. It returns false if the endpoint is invalid.
func (o *OpenTelemetry) setEndpoint(endpoint string, insecure bool) bool {
	address, plain := strings.CutPrefix(strings.TrimSuffix(endpoint, "/"), "http://")
	address, secure := strings.CutPrefix(address, "https://")
	switch {
	case strings.LastIndex(address, ":") > strings.LastIndex(address, "]"):
	case secure:
		address += ":443"
	case plain:
		address += ":80"
	}
	if host, port, err := net.SplitHostPort(address); err != nil || host == "" || port == "" || strings.ContainsAny(address, "/@ ") {
		return false
	}
	o.Address, o.Insecure = address, plain || insecure && !secure
	return true
}

// otlpEnv returns the value of an OTEL_EXPORTER_OTLP_ environment variable. The variant for traces
// takes precedence.
func otlpEnv(name string) string {
	return strings.TrimSpace(cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_"+name), os.Getenv("OTEL_EXPORTER_OTLP_"+name)))
}

func (v value) endpointFromEnvironment(o *OpenTelemetry, insecure bool) {
	endpoint := otlpEnv("ENDPOINT")
	if endpoint != "" && !o.setEndpoint(endpoint, insecure || strings.EqualFold(otlpEnv("INSECURE"), "true")) {
		v.warn("OTEL_EXPORTER_OTLP_ENDPOINT or OTEL_EXPORTER_OTLP_TRACES_ENDPOINT is ignored: accepted: " + acceptedCollector)
	}
}

// fillCollectorFromEnv takes the collector settings that the file omits from the environment. The
// exporter itself reads the headers, compression and timeout from there.
func (o object) fillCollectorFromEnv(to *OpenTelemetry) {
	if !o.hasValue("grpc") {
		o.endpointFromEnvironment(to, false)
	}
	if to.Insecure {
		return
	}
	if file := otlpEnv("CERTIFICATE"); file != "" && to.CA.Type == SourceNone {
		to.CA = CASource{Type: SourceFile, File: file}
	}
	if cert, key := otlpEnv("CLIENT_CERTIFICATE"), otlpEnv("CLIENT_KEY"); cert != "" && key != "" && to.Source.Type == SourceNone {
		to.Source = CertificateSource{Type: SourceFile, CertFile: cert, KeyFile: key}
	}
}

func headers(to *map[string]Secret) decodeFunc {
	return func(v value) {
		*to = map[string]Secret{}
		found := v.readObject()
		v.problems = append(v.problems, found.syntaxProblems...)
		for name, header := range found.keys {
			var text Secret
			secret(&text)(header)
			(*to)[name] = text
		}
	}
}
