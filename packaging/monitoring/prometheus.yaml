# For compose.yaml. In other deployments, list the HTTP addresses of your nodes (http_listen).
global:
  scrape_interval: 15s
rule_files: [alerts.yaml]
scrape_configs:
  - job_name: quorate
    static_configs:
      - targets: [n1:7301, n2:7301, n3:7301]
