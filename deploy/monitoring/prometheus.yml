# Scrapes the replicas of docs/deploy.md; see docs/monitor.md.
global: {scrape_interval: 15s, evaluation_interval: 15s}
rule_files: [alerts.yml]
scrape_configs:
  - job_name: slim-cp
    scheme: https
    # The files of operators/prometheus, from "slim-cp config generate --reader prometheus".
    tls_config: {ca_file: ca.pem, cert_file: operator.pem, key_file: operator.key}
    static_configs:
      - targets: ["cp-1.example.org:50054", "cp-2.example.org:50054", "cp-3.example.org:50054"]
