# Three members on one host, for development:
#
#   echo "PEER_SECRET=$(openssl rand -hex 32)" > .env
#   BALSA_INITIAL_CLUSTER_STATE=new docker compose up --wait   # only to create a new, empty cluster
#   docker compose up --wait                                   # recreates the containers without that setting
#
# The client ports have no TLS, so they are published on the host's loopback only.
name: balsa

x-member: &member
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  restart: unless-stopped
  secrets: [peer-secret]
  healthcheck:
    test: [CMD, balsactl, endpoint, health]
    interval: 15s
    start_period: 30s

x-environment: &environment
  BALSA_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  BALSA_LISTEN_PEER_URLS: http://0.0.0.0:2380
  BALSA_INITIAL_CLUSTER: n1=http://n1:2380,n2=http://n2:2380,n3=http://n3:2380
  # Store "new" in no file: members that have all lost their volumes would start an empty cluster.
  BALSA_INITIAL_CLUSTER_STATE: ${BALSA_INITIAL_CLUSTER_STATE:-existing}
  BALSA_PEER_SECRET_FILE: /run/secrets/peer-secret
  BALSA_INSECURE: "true"

services:
  n1:
    <<: *member
    environment:
      <<: *environment
      BALSA_NAME: n1
      BALSA_ADVERTISE_CLIENT_URLS: http://n1:2379
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["n1:/var/lib/balsa"]
  n2:
    <<: *member
    environment:
      <<: *environment
      BALSA_NAME: n2
      BALSA_ADVERTISE_CLIENT_URLS: http://n2:2379
    ports: ["127.0.0.1:2479:2379"]
    volumes: ["n2:/var/lib/balsa"]
  n3:
    <<: *member
    environment:
      <<: *environment
      BALSA_NAME: n3
      BALSA_ADVERTISE_CLIENT_URLS: http://n3:2379
    ports: ["127.0.0.1:2579:2379"]
    volumes: ["n3:/var/lib/balsa"]

secrets:
  peer-secret:
    environment: PEER_SECRET

volumes:
  n1:
  n2:
  n3:
