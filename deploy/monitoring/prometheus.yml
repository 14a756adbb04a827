# Scrapes the replicas of docs/deploy.md; see docs/monitor.md.
global: {scrape_interval: 15s, evaluation_interval: 15s}
rule_files: [alerts.yml]
scrape_configs:
  - job_name: slim-cp
    static_configs:
      - targets: ["cp-1.example.org:50054", "cp-2.example.org:50054", "cp-3.example.org:50054"]
