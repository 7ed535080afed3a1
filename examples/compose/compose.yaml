# Three nodes on one machine: docker compose up -d
# They discover each other through the DNS name rqlite-nodes, which resolves to all of them.
x-node: &node
  image: rqlite:10.0.0          # packaging/docker/Dockerfile
  command:
    - -bootstrap-expect=3
    - -write-timeout=30s
    - -disco-mode=dns
    - '-disco-config={"name":"rqlite-nodes"}'
  networks: {default: {aliases: [rqlite-nodes]}}
  restart: unless-stopped
  healthcheck:
    test: [CMD, wget, -q, -O, /dev/null, "http://localhost:4001/readyz"]
    interval: 5s

services:
  rqlite-0:
    <<: *node
    hostname: rqlite-0          # the node ID and the advertised address
    ports: ["127.0.0.1:4001:4001"]
    volumes: ["rqlite-0:/rqlite/file"]
  rqlite-1:
    <<: *node
    hostname: rqlite-1
    ports: ["127.0.0.1:4011:4001"]
    volumes: ["rqlite-1:/rqlite/file"]
  rqlite-2:
    <<: *node
    hostname: rqlite-2
    ports: ["127.0.0.1:4021:4001"]
    volumes: ["rqlite-2:/rqlite/file"]

volumes:
  rqlite-0:
  rqlite-1:
  rqlite-2:
