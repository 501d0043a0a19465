# For a stack whose names end in .host (release 0.2.0 and earlier). The nodes have stored those names.
# 1. Stop all nodes with "docker stack rm redisraft", which keeps the volumes. Copy the volumes.
# 2. Deploy the image of this release:
#      docker stack deploy -c docs/deploy/stack.yml -c docs/deploy/stack-upgrade.yml redisraft
#    The nodes find each other under their new names, and redisraft.host still works for clients. Until step 4, nodes
#    resolve no names outside the Swarm, which affects backups to a cloud and REPLICAOF.
# 3. Wait until "status" shows only addresses in .internal. Change the clients to redisraft.internal.
# 4. Deploy stack.yml alone.
# 5. If the nodes have a password, renew it (docs/users-and-passwords.md).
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
