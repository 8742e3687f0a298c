# Three members with volumes, and any number of clients.
#
#   JOIN=false docker compose up --wait       # only to create a new, empty shop
#   docker compose up --wait                  # recreates the containers without that setting
#   docker compose up --wait --scale web=10 web
#
# After a change, name one service at a time: a plain `up` recreates all three members at once.
name: shop

x-instance: &instance
  build: .
  restart: unless-stopped
  stop_grace_period: 30s
  environment:
    MEMBERS: '{"a":"a:7000","b":"b:7000","c":"c:7000"}'
    # For balsactl in a container.
    BALSA_ENDPOINTS: peer://a:7000,peer://b:7000,peer://c:7000
    BALSA_SECRET: ${BALSA_SECRET:?}
    BALSA_PREVIOUS_SECRET: ${BALSA_PREVIOUS_SECRET:-}
    CLUSTER_TOKEN: ${CLUSTER_TOKEN:-}
    # Store JOIN=false in no file: members that have all lost their volumes would start an empty shop.
    JOIN: ${JOIN:-true}
  healthcheck:
    test: [CMD, node, -e, "fetch('http://127.0.0.1:3000/ready').then(({ ok }) => process.exit(ok ? 0 : 1))"]
    interval: 10s
    start_period: 60s

# The peer ports are published for balsactl on this machine. They admit nobody without the secret.
services:
  a:
    <<: *instance
    hostname: a
    ports: ["127.0.0.1:3001:3000", "127.0.0.1:7001:7000"]
    volumes: ["data-a:/app/data"]
  b:
    <<: *instance
    hostname: b
    ports: ["127.0.0.1:3002:3000", "127.0.0.1:7002:7000"]
    volumes: ["data-b:/app/data"]
  c:
    <<: *instance
    hostname: c
    ports: ["127.0.0.1:3003:3000", "127.0.0.1:7003:7000"]
    volumes: ["data-c:/app/data"]
  # MEMBERS does not list the host names of these containers, so they are clients.
  web:
    <<: *instance
    ports: ["127.0.0.1::3000"]
    deploy:
      replicas: 3

# Compose takes a volume name of one letter for a Windows drive.
volumes:
  data-a:
  data-b:
  data-c:
