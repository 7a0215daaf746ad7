rule_files:
  - alerts.yaml
scrape_configs:
  - job_name: kcoord
    authorization:
      credentials_file: prometheus.token
    static_configs:
      - targets: [kafka1.example.com:9095, kafka2.example.com:9095, kafka3.example.com:9095]
