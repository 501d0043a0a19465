# openssl rand -hex 32 | tee password | docker secret create redisraft_password -
# openssl rand -hex 32 | docker secret create redisraft_nodes_password -
# docker stack deploy -c docs/deploy/stack.yml redisraft
# This runs one node on each machine with the label: docker node update --label-add redisraft=true MACHINE
# They form a cluster by themselves when three of them are there. Machines that get the label later join it. With another
# number of machines to begin with, change the 3 behind raft.bootstrap: more than half of them, so that there are never
# two clusters.
#
# Clients on the network redisraft use redisraft.internal:6379, with the first password:
#   REDISCLI_AUTH=$(cat password) redis-cli -h redisraft.internal INFO raft
#
# A second group runs on the machines with the label redisraft2, which may be the same ones. First keep the first group
# from claiming all slots again if it loses its volumes, and wait for that update. Then give half of them away:
#   sed -i.old '/^    command/s/0:16383/""/' docs/deploy/stack.yml && docker stack deploy -c docs/deploy/stack.yml redisraft
#   redis-raft-server rebalance redisraft.internal:6379 redisraft2.internal:6379
#
# Keep the names in .internal: Docker forwards a name without a healthy task to the public DNS, and nodes would log in
# wherever the answer points. To update a stack whose names end in .host, see stack-upgrade.yml.
version: "3.8"

services:
  redisraft:
    image: redis-on-raft
    hostname: "{{.Node.ID}}.redisraft.internal"
    command: --raft.follower-proxy yes --raft.sharding yes --raft.slot-config 0:16383 --raft.bootstrap tasks.redisraft.internal:6379/3
    environment: &passwords
      REQUIREPASS_FILE: /run/secrets/redisraft_password
      RAFT_CLUSTER_PASSWORD_FILE: /run/secrets/redisraft_nodes_password
    secrets: &secrets [redisraft_password, redisraft_nodes_password]
    networks:
      redisraft:
        aliases:
          - redisraft.internal
    volumes:
      - data:/data
    stop_grace_period: 20s
    # Others find a node by its name only when it is healthy. The start period ends with the first good check; it is the
    # time that a node has to load its data.
    healthcheck: &healthcheck
      test: ["CMD", "health-check.sh", "started"]
      interval: 5s
      timeout: 3s
      retries: 6
      start_period: 1h
    deploy:
      mode: global
      # An update does not wait for a node to catch up. Make the delay longer than that takes.
      update_config: &update
        parallelism: 1
        delay: 30s
      placement:
        constraints:
          - node.labels.redisraft == true
      resources: &resources
        reservations:
          cpus: "0.25"
          memory: 32M

  redisraft2:
    image: redis-on-raft
    hostname: "{{.Node.ID}}.redisraft2.internal"
    command: ["--raft.follower-proxy", "yes", "--raft.sharding", "yes", "--raft.slot-config", "", "--raft.bootstrap", "tasks.redisraft2.internal:6379/3"]
    environment: *passwords
    secrets: *secrets
    networks:
      redisraft:
        aliases:
          - redisraft2.internal
    volumes:
      - data2:/data
    stop_grace_period: 20s
    healthcheck: *healthcheck
    deploy:
      mode: global
      update_config: *update
      placement:
        constraints:
          - node.labels.redisraft2 == true
      resources: *resources

networks:
  redisraft:
    name: redisraft
    driver: overlay
    attachable: true
    driver_opts:
      encrypted: "true"

secrets:
  redisraft_password:
    external: true
  redisraft_nodes_password:
    external: true

volumes:
  data:
  data2:
