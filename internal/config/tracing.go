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

func (t *Tracing) keys() table {
	keys := table{{
		name: "log_level", decode: logLevel(&t.LogLevel),
		byDefault: "`info`", meaning: "`trace`, `debug`, `info`, `warn`, `error`",
	}, {
		name: "format", isOwn: true, decode: choice(&t.Format, map[string]LogFormat{"text": LogText, "json": LogJSON}), startOnly: &t.Format,
		byDefault: "`text`", meaning: "how log lines are written: `text` or `json`",
	}, {
		name: "opentelemetry", decode: optional(openTelemetry(&t.OpenTelemetry)), startOnly: &t.OpenTelemetry,
		below: new(OpenTelemetry).keys(new(bool)),
	}}
	var filters []string
	return append(keys,
		row{name: "display_thread_names", decode: boolean(&t.DisplayThreadNames)},
		row{name: "display_thread_ids", decode: boolean(&t.DisplayThreadIDs)},
		row{name: "filters", decode: strList(&filters)}, // ignored: the filters name upstream's Rust crates
	)
}

func (t *Tracing) decode(v value) { v.decodeStrictMap(t.keys().fields()) }

// logLevel decodes the log level. As in upstream, an unknown level means info.
func logLevel(to *string) decodeFunc {
	return func(v value) {
		const accepted = "trace, debug, info, warn, error"
		text, ok := v.Text()
		level := strings.ToLower(text)
		switch {
		case !ok:
			v.Reject(accepted, true)
		case level == "trace", level == "debug", level == "info", level == "warn", level == "error":
			*to = level
		default:
			v.Warn(fmt.Sprintf("value %s: accepted: %s; info is used", v.QuotedSource(), accepted))
		}
	}
}

func (o *OpenTelemetry) keys(enabled *bool) table {
	var unusedSeconds int
	return table{{
		name: "enabled", decode: boolean(enabled),
		byDefault: "`false`", meaning: "export [traces](monitor.md#traces)",
	}, {
		name: "grpc", decode: optional(o.decodeCollector), below: o.collectorKeys(new(string), new(bool)),
	}, {
		name: "sample_percent", decode: integer(&o.SamplePercent, 0, 100),
		byDefault: "`100`", meaning: "the share of changes that are traced",
	}, {
		name: "service_name", decode: anyStr(&o.ServiceName),
		byDefault: "`slim-cp`", meaning: "the name of the service in traces",
	}, {
		name: "service_version", decode: anyStr(&o.ServiceVersion),
		byDefault: "that of the binary", meaning: "the version of the service in traces",
	}, {
		name: "environment", decode: anyStr(&o.Environment),
		byDefault: "none", meaning: "the deployment environment in traces",
	}, {
		name: "metrics_interval_secs", decode: integer(&unusedSeconds, 0, math.MaxInt32),
	}}
}

func openTelemetry(to **OpenTelemetry) decodeFunc {
	return func(v value) {
		o := &OpenTelemetry{Address: "localhost:4317", Insecure: true, ServiceName: cmp.Or(os.Getenv("OTEL_SERVICE_NAME"), "slim-cp"), SamplePercent: 100}
		var enabled bool
		known := o.keys(&enabled).fields()
		if found := v.readObject(); found.has("grpc") && (!found.hasValue("enabled") || strings.EqualFold(found.keys["enabled"].Node.Value, "false")) {
			known["grpc"] = ignore // errors in a disabled section must not keep a replica from starting
		}
		if found := v.decodeStrictMap(known); enabled {
			found.fillCollectorFromEnv(o)
			*to = o
		}
	}
}

// collectorKeys returns the keys of the section grpc. The collector's address follows from endpoint and insecure together.
func (o *OpenTelemetry) collectorKeys(endpoint *string, insecure *bool) table {
	tlsKeys := table{{
		name: "insecure", decode: boolean(insecure),
		byDefault: "`false`", meaning: "`true`: plaintext to an endpoint without a scheme",
	}, {
		name: "ca_source", decode: o.CA.decode,
	}, {
		name: "source", decode: o.Source.decode,
	}}
	return table{{
		name: "endpoint", decode: nonEmptyStr(endpoint, acceptedCollector),
		byDefault: "`http://localhost:4317`",
		meaning: "the collector, for OTLP over gRPC: `http://HOST[:PORT]`, `https://HOST[:PORT]` or `HOST:PORT`. " +
			"The endpoint, headers, certificates and service name may also come from `OTEL_EXPORTER_OTLP_*` and " +
			"`OTEL_SERVICE_NAME`; the file wins",
	}, {
		name: "headers", decode: optional(headers(&o.Headers)),
		byDefault: "none", meaning: "`{NAME: VALUE}`, sent with each export",
	}, {
		name: "tls", decode: optional(tlsKeys.decode), below: tlsKeys,
		byDefault: "the system's CAs, no client certificate",
		meaning: "`ca_source` verifies the collector: `{type: file, path: FILE}` or `{type: pem, data: TEXT}`. " +
			"`source` is the client certificate: `{type: file, cert: FILE, key: FILE}`, or the same with `pem`. " +
			"SPIRE (`socket_path`, `target_spiffe_id`, `jwt_audiences`, `trust_domains`) is refused",
	}}
}

// decodeCollector decodes the collector's settings, which have the form of upstream's gRPC client
// settings. The endpoint's scheme decides whether TLS is used; without a scheme, tls.insecure decides.
func (o *OpenTelemetry) decodeCollector(v value) {
	endpoint, insecure := "http://"+o.Address, false
	found := v.decodeMap(o.collectorKeys(&endpoint, &insecure).fields())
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
		v.Warn("OTEL_EXPORTER_OTLP_ENDPOINT or OTEL_EXPORTER_OTLP_TRACES_ENDPOINT is ignored: accepted: " + acceptedCollector)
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
		v.Problems = append(v.Problems, found.syntaxProblems...)
		for name, header := range found.keys {
			var text Secret
			secret(&text)(header)
			(*to)[name] = text
		}
	}
}
