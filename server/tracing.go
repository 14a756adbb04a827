package server

import (
	"cmp"

	"github.com/slim-cp/slim-cp/internal/auth"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/input"
	"github.com/slim-cp/slim-cp/internal/telemetry/tracing"
)

// startTracing starts the export of traces, if the configuration enables it.
func (s *Server) startTracing() (err error) {
	settings := s.settings.Tracing.OpenTelemetry
	if settings == nil {
		return nil
	}
	options := tracing.Options{
		Address: settings.Address, Headers: map[string]string{}, Ratio: float64(settings.SamplePercent) / 100, Logger: s.logger.Named("tracing"),
		Resource: map[string]string{
			"service.name":                settings.ServiceName,
			"service.version":             cmp.Or(settings.ServiceVersion, s.options.Version),
			"service.instance.id":         s.replica.ReplicaID(),
			"deployment.environment.name": settings.Environment,
		},
	}
	for name, value := range settings.Headers {
		options.Headers[name] = value.Reveal()
	}
	if !settings.Insecure {
		if options.TLS, err = auth.ClientTLS("tracing.opentelemetry.grpc.tls", settings.CA, settings.Source); err != nil {
			return err
		}
		if settings.CA.Type == config.SourceFile {
			if _, err := input.ReadCertificates(s.backgroundCtx, settings.CA.File); err != nil {
				s.logger.Warn("a CA of the tracing collector is left out", "error", err)
			}
		}
	}
	s.tracer, err = tracing.New(s.backgroundCtx, options)
	return err
}
