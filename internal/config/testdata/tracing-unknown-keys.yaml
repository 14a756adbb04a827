tracing: {log_level: info, colour: true, opentelemetry: {endpoint: x}}
# error: 1: tracing.colour: unknown key: accepted: display_thread_ids, display_thread_names, filters, format, log_level, opentelemetry
# error: 1: tracing.opentelemetry.endpoint: unknown key: accepted: enabled, environment, grpc, metrics_interval_secs, sample_percent, service_name, service_version
