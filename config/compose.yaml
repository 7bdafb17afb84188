# A broker with Prometheus and Grafana, for this machine only:
#   KLAMM_ADMIN_PASSWORD=… docker compose -f config/compose.yaml up
# Clients: localhost:9092. Console: http://localhost:9644. Alerts: http://localhost:9090/alerts. Dashboard: http://localhost:3000.
name: klamm

services:
  klamm:
    image: klamm
    pull_policy: build
    build:
      context: ..
      dockerfile: config/docker/Dockerfile
      target: production
    environment:
      # Clients in other containers connect to klamm:19092.
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9092,CONTAINERS://klamm:19092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,CONTAINERS:PLAINTEXT
      KLAMM_ADMIN_LISTEN: ":9644"
      KLAMM_ADMIN_PASSWORD: ${KLAMM_ADMIN_PASSWORD:?choose a password for the console}
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9644:9644"]
    volumes: ["klamm:/var/lib/kafka/data"]
    read_only: true
    cap_drop: [ALL]
    stop_grace_period: 1m

  prometheus:
    image: prom/prometheus:v3.5.0
    ports: ["127.0.0.1:9090:9090"]
    configs:
      - { source: prometheus, target: /etc/prometheus/prometheus.yml }
      - { source: alerts, target: /etc/prometheus/alerts.yml }
    volumes: ["prometheus:/prometheus"]

  grafana:
    image: grafana/grafana:12.1.0
    environment:
      # Visitors see the dashboard without a login.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_SECURITY_ADMIN_PASSWORD: ${KLAMM_ADMIN_PASSWORD}
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/klamm.json
    ports: ["127.0.0.1:3000:3000"]
    configs:
      - { source: datasources, target: /etc/grafana/provisioning/datasources/klamm.yaml }
      - { source: dashboards, target: /etc/grafana/provisioning/dashboards/klamm.yaml }
      - { source: dashboard, target: /etc/grafana/dashboards/klamm.json }

configs:
  alerts:
    file: ../docs/alerts.yml
  dashboard:
    file: ../docs/grafana.json
  prometheus:
    content: |
      global: { scrape_interval: 15s, evaluation_interval: 15s }
      rule_files: [alerts.yml]
      scrape_configs:
        - job_name: klamm
          static_configs: [{ targets: ["klamm:9644"] }]
  datasources:
    content: |
      apiVersion: 1
      datasources:
        - { name: Prometheus, type: prometheus, access: proxy, url: "http://prometheus:9090", isDefault: true }
  dashboards:
    content: |
      apiVersion: 1
      providers:
        - { name: Klamm, type: file, options: { path: /etc/grafana/dashboards } }

volumes:
  klamm:
  prometheus:
