# Three nodes on one machine, to try: docker compose -f docs/deploy/compose.yml up
# This builds the image from source if it is missing. Add --build after the source has changed.
# The other commands below need the same -f, unless you run them in this folder.
#
# The nodes form a cluster by themselves. "docker compose exec node1 redis-cli INFO raft" shows its state. There is no
# password, so only this machine can reach them.
#
# Clients on this machine can use any of the ports 6379, 6380 and 6381, whichever node leads:
#   redis-cli -p 6380 SET greeting hello
# Cluster clients use the nodes' own addresses: node1:6379, node2:6380 and node3:6381. Let this machine know the names by
# a line in /etc/hosts: 127.0.0.1 node1 node2 node3
#
# A second group of three nodes runs on the ports 6382 to 6384. The first command keeps the first group from claiming
# all slots again if it loses its volumes. The last one gives half of them to the second group.
#   sed -i.old '/^  command/s/"0:16383"/""/' docs/deploy/compose.yml
#   docker compose --profile groups up -d
#   docker compose exec node1 redis-raft-server rebalance node1:6379 node4:6382
name: redis-on-raft

x-node: &node
  image: redis-on-raft
  pull_policy: never
  command: ["--raft.follower-proxy", "yes", "--raft.sharding", "yes", "--raft.slot-config", "0:16383", "--raft.bootstrap", "node1:6379,node2:6380,node3:6381"]
  stop_grace_period: 20s
  # A removed node is restarted too, but stays out of the cluster until its volume is emptied.
  restart: unless-stopped

x-second: &second
  <<: *node
  command: ["--raft.follower-proxy", "yes", "--raft.sharding", "yes", "--raft.slot-config", "", "--raft.bootstrap", "node4:6382,node5:6383,node6:6384"]
  profiles: ["groups"]

services:
  node1:
    <<: *node
    # One service builds the image for all, because parallel builds of one tag can collide.
    build:
      context: ../..
      dockerfile: docs/deploy/Dockerfile
      args:
        SDK: mcr.microsoft.com/dotnet/sdk:11.0
    volumes:
      - data1:/data
    environment:
      PORT: "6379"
      RAFT_ADDR: node1:6379
    ports:
      - "127.0.0.1:6379:6379"
  node2:
    <<: *node
    volumes:
      - data2:/data
    environment:
      PORT: "6380"
      RAFT_ADDR: node2:6380
    ports:
      - "127.0.0.1:6380:6380"
  node3:
    <<: *node
    volumes:
      - data3:/data
    environment:
      PORT: "6381"
      RAFT_ADDR: node3:6381
    ports:
      - "127.0.0.1:6381:6381"
  node4:
    <<: *second
    volumes:
      - data4:/data
    environment:
      PORT: "6382"
      RAFT_ADDR: node4:6382
    ports:
      - "127.0.0.1:6382:6382"
  node5:
    <<: *second
    volumes:
      - data5:/data
    environment:
      PORT: "6383"
      RAFT_ADDR: node5:6383
    ports:
      - "127.0.0.1:6383:6383"
  node6:
    <<: *second
    volumes:
      - data6:/data
    environment:
      PORT: "6384"
      RAFT_ADDR: node6:6384
    ports:
      - "127.0.0.1:6384:6384"

volumes:
  data1:
  data2:
  data3:
  data4:
  data5:
  data6:
