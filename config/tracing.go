package config

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"os"
	"strings"
)

// Tracing is what gets logged and traced.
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
	CA       CASource          // none: the system's authorities
	Source   CertificateSource // none: no client certificate
	Headers  map[string]Secret

	ServiceName    string
	ServiceVersion string // empty: that of the binary
	Environment    string
	SamplePercent  int
}

func (t *Tracing) decode(v value) {
	var filters []string
	v.strictObject(fields{
		"log_level":            logLevel(&t.LogLevel),
		"display_thread_names": boolean(&t.DisplayThreadNames),
		"display_thread_ids":   boolean(&t.DisplayThreadIDs),
		"filters":              strs(&filters), // names of upstream's crates
		"opentelemetry":        optional(openTelemetry(&t.OpenTelemetry)),
		"format":               choice(&t.Format, map[string]LogFormat{"text": LogText, "json": LogJSON}),
	})
}

// logLevel takes an unknown word for info, as upstream does.
func logLevel(to *string) decode {
	return func(v value) {
		const accepted = "trace, debug, info, warn, error"
		text, ok := v.text()
		level := strings.ToLower(text)
		switch {
		case !ok:
			v.refuse(accepted, true)
		case level == "trace", level == "debug", level == "info", level == "warn", level == "error":
			*to = level
		default:
			v.warn(fmt.Sprintf("value %s: accepted: %s; info is used", v.show(), accepted))
		}
	}
}

func openTelemetry(to **OpenTelemetry) decode {
	return func(v value) {
		o := &OpenTelemetry{Address: "localhost:4317", Insecure: true, ServiceName: cmp.Or(os.Getenv("OTEL_SERVICE_NAME"), "slim-cp"), SamplePercent: 100}
		var enabled bool
		var seconds int
		known := fields{
			"enabled":               boolean(&enabled),
			"grpc":                  optional(func(v value) { v.collector(o) }),
			"service_name":          anyStr(&o.ServiceName),
			"service_version":       anyStr(&o.ServiceVersion),
			"environment":           anyStr(&o.Environment),
			"sample_percent":        integer(&o.SamplePercent, 0, 100),
			"metrics_interval_secs": integer(&seconds, 0, math.MaxInt32),
		}
		if found := v.readObject(); found.has("grpc") && (!found.given("enabled") || strings.EqualFold(found.keys["enabled"].node.Value, "false")) {
			known["grpc"] = ignore // what is not used keeps no replica from starting
		}
		if found := v.strictObject(known); enabled {
			found.completeCollector(o)
			*to = o
		}
	}
}

// collector decodes upstream's settings of a gRPC client. A scheme decides about TLS;
// without one, tls.insecure does.
func (v value) collector(o *OpenTelemetry) {
	endpoint, insecure := "http://"+o.Address, false
	found := v.object(fields{
		"endpoint": str(&endpoint, acceptedCollector),
		"headers":  optional(headers(&o.Headers)),
		"tls": optional(func(v value) {
			v.object(fields{"insecure": boolean(&insecure), "ca_source": o.CA.decode, "source": o.Source.decode})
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

// setEndpoint takes an endpoint, if it is one.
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

// exporterVariable returns a setting that OpenTelemetry defines in the environment.
func exporterVariable(name string) string {
	return strings.TrimSpace(cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_"+name), os.Getenv("OTEL_EXPORTER_OTLP_"+name)))
}

func (v value) endpointFromEnvironment(o *OpenTelemetry, insecure bool) {
	endpoint := exporterVariable("ENDPOINT")
	if endpoint != "" && !o.setEndpoint(endpoint, insecure || strings.EqualFold(exporterVariable("INSECURE"), "true")) {
		v.warn("OTEL_EXPORTER_OTLP_ENDPOINT or OTEL_EXPORTER_OTLP_TRACES_ENDPOINT is ignored: accepted: " + acceptedCollector)
	}
}

// completeCollector takes from the environment what the file leaves out. The exporter itself
// reads headers, compression and timeout there.
func (o object) completeCollector(to *OpenTelemetry) {
	if !o.given("grpc") {
		o.endpointFromEnvironment(to, false)
	}
	if to.Insecure {
		return
	}
	if file := exporterVariable("CERTIFICATE"); file != "" && to.CA.Type == SourceNone {
		to.CA = CASource{Type: SourceFile, File: file}
	}
	if cert, key := exporterVariable("CLIENT_CERTIFICATE"), exporterVariable("CLIENT_KEY"); cert != "" && key != "" && to.Source.Type == SourceNone {
		to.Source = CertificateSource{Type: SourceFile, CertFile: cert, KeyFile: key}
	}
}

func headers(to *map[string]Secret) decode {
	return func(v value) {
		*to = map[string]Secret{}
		found := v.readObject()
		v.problems = append(v.problems, found.faults...)
		for name, header := range found.keys {
			var text Secret
			secret(&text)(header)
			(*to)[name] = text
		}
	}
}
