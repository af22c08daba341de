# A three-node cluster on one machine, for development: `docker load -i quorate-0.1.2-image.tar && docker compose up -d`.
#
# Clients on this machine connect to localhost:7101, and containers on the network to n1:7101. There is no authentication.
# `docker compose --profile monitoring up -d` adds Prometheus (http://localhost:9090) and Grafana (http://localhost:3000).
name: quorate

x-node: &node
  image: quorate:0.1.2
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # A node transfers its leaderships and stops within 25 seconds.
  stop_grace_period: 60s

x-settings: &settings
  QUORATE_OPEN: "true"
  QUORATE_SEEDS: n1:7201,n2:7201,n3:7201
  QUORATE_LISTEN: 0.0.0.0:7101
  QUORATE_PEER_LISTEN: 0.0.0.0:7201
  QUORATE_HTTP_LISTEN: 0.0.0.0:7301

services:
  n1:
    <<: *node
    hostname: n1
    environment:
      <<: *settings
      QUORATE_ADVERTISE: n1:7101
      QUORATE_PEER_ADVERTISE: n1:7201
      QUORATE_LISTENERS: host=0.0.0.0:17101 advertise=localhost:7101
    ports: ["127.0.0.1:7101:17101", "127.0.0.1:7301:7301"]
    volumes: ["n1:/var/lib/quorate"]

  n2:
    <<: *node
    hostname: n2
    environment:
      <<: *settings
      QUORATE_ADVERTISE: n2:7101
      QUORATE_PEER_ADVERTISE: n2:7201
      QUORATE_LISTENERS: host=0.0.0.0:17101 advertise=localhost:7102
    ports: ["127.0.0.1:7102:17101", "127.0.0.1:7302:7301"]
    volumes: ["n2:/var/lib/quorate"]

  n3:
    <<: *node
    hostname: n3
    environment:
      <<: *settings
      QUORATE_ADVERTISE: n3:7101
      QUORATE_PEER_ADVERTISE: n3:7201
      QUORATE_LISTENERS: host=0.0.0.0:17101 advertise=localhost:7103
    ports: ["127.0.0.1:7103:17101", "127.0.0.1:7303:7301"]
    volumes: ["n3:/var/lib/quorate"]

  prometheus:
    image: prom/prometheus:v3.5.0
    profiles: [monitoring]
    command: ["--config.file=/etc/prometheus/prometheus.yaml", "--storage.tsdb.path=/prometheus"]
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./monitoring/prometheus.yaml:/etc/prometheus/prometheus.yaml:ro
      - ./monitoring/alerts.yaml:/etc/prometheus/alerts.yaml:ro
      - prometheus:/prometheus

  grafana:
    image: grafana/grafana:12.1.0
    profiles: [monitoring]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Admin
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./monitoring/grafana/datasource.yaml:/etc/grafana/provisioning/datasources/quorate.yaml:ro
      - ./monitoring/grafana/dashboards.yaml:/etc/grafana/provisioning/dashboards/quorate.yaml:ro
      - ./monitoring/grafana/quorate.json:/etc/grafana/boards/quorate.json:ro

volumes:
  n1:
  n2:
  n3:
  prometheus:
