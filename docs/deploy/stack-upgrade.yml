# For a running stack whose names end in .host (release 0.2.0 and earlier). Deploy it once, on top of stack.yml:
#   docker stack deploy -c docs/deploy/stack.yml -c docs/deploy/stack-upgrade.yml redisraft
# 1. Deploy an image of 0.3.0 to 0.5.0 with -c stack.yml -c stack-upgrade.yml. Each node restarts under its new name, and
#    redisraft.host still works for clients. Until step 3, nodes resolve no names outside the Swarm, which affects
#    backups to a cloud and REPLICAOF.
# 2. Wait until "status" shows only addresses in .internal. Change the clients to redisraft.internal.
# 3. Deploy stack.yml alone, with the image of this release.
# 4. If the nodes have a password, renew it (docs/security.md).
version: "3.8"

services:
  redisraft:
    # Nodes look for members under their former names. Nothing listens at this address in the container, so Docker
    # cannot forward those names to the public DNS.
    dns: [127.0.0.1]
    # Clients keep the former name until they have changed over.
    networks:
      redisraft:
        aliases: [redisraft.internal, redisraft.host]

  redisraft2:
    dns: [127.0.0.1]
    networks:
      redisraft:
        aliases: [redisraft2.internal, redisraft2.host]
