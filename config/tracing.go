package config

import (
	"fmt"
	"math"
	"net"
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

func tracing(t *Tracing) decode {
	return func(v value) {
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
		o := &OpenTelemetry{Address: "localhost:4317", Insecure: true, ServiceName: "slim-cp", SamplePercent: 100}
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
		if v.strictObject(known); enabled {
			*to = o
		}
	}
}

// collector decodes upstream's settings of a gRPC client. A scheme decides about TLS;
// without one, tls.insecure does.
func (v value) collector(o *OpenTelemetry) {
	const accepted = "http://HOST:PORT, https://HOST:PORT or HOST:PORT"
	endpoint, insecure := "http://"+o.Address, false
	found := v.object(fields{
		"endpoint": str(&endpoint, accepted),
		"headers":  optional(headers(&o.Headers)),
		"tls": optional(func(v value) {
			v.object(fields{"insecure": boolean(&insecure), "ca_source": caSource(&o.CA), "source": certificateSource(&o.Source)})
		}),
	})
	address, plain := strings.CutPrefix(strings.TrimSuffix(endpoint, "/"), "http://")
	address, secure := strings.CutPrefix(address, "https://")
	o.Address, o.Insecure = address, plain || insecure && !secure
	if host, port, err := net.SplitHostPort(address); err != nil || host == "" || port == "" || strings.ContainsAny(address, "/@ ") {
		found.failAt("endpoint", "not an address: accepted: "+accepted)
	}
	switch {
	case o.CA.Type == SourceSPIRE || o.Source.Type == SourceSPIRE:
		found.failAt("tls", "SPIRE is not supported for the collector: accepted: file, pem")
	case o.Insecure && (o.CA.Type != SourceNone || o.Source.Type != SourceNone):
		found.failAt("tls", "certificates for a plaintext endpoint: accepted: an endpoint with https://")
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
