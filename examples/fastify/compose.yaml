# Three members with volumes, and any number of clients: docker compose up --wait --scale web=10
name: shop

x-instance: &instance
  build: .
  restart: unless-stopped
  stop_grace_period: 30s
  environment:
    MEMBERS: '{"a":"a:7000","b":"b:7000","c":"c:7000"}'
    BALSA_SECRET: ${BALSA_SECRET:?}
    BALSA_PREVIOUS_SECRET: ${BALSA_PREVIOUS_SECRET:-}
    # Set it to true once the cluster exists.
    JOIN: ${JOIN:-false}
  healthcheck:
    test: [CMD, node, -e, "fetch('http://127.0.0.1:3000/ready').then(({ ok }) => process.exit(ok ? 0 : 1))"]
    interval: 10s
    start_period: 60s

services:
  a:
    <<: *instance
    hostname: a
    ports: ["127.0.0.1:3001:3000"]
    volumes: ["a:/app/data"]
  b:
    <<: *instance
    hostname: b
    ports: ["127.0.0.1:3002:3000"]
    volumes: ["b:/app/data"]
  c:
    <<: *instance
    hostname: c
    ports: ["127.0.0.1:3003:3000"]
    volumes: ["c:/app/data"]
  # MEMBERS does not list the host names of these containers, so they are clients.
  web:
    <<: *instance
    ports: ["127.0.0.1::3000"]
    deploy:
      replicas: 3

volumes:
  a:
  b:
  c:
