namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// Extension properties for the objects that the Redis replication module attaches to a node's options, services
/// and clients. Each object is created on first use.
/// </summary>
internal static class ReplicationParts
{
    extension(ServerOptions options)
    {
        public ReplicationOptions Replication =>
            options.Parts.Get(static ownerOptions => new ReplicationOptions(ownerOptions.Table));
    }

    extension(ClientInfo info)
    {
        /// <summary>What the client has announced with REPLCONF, and its progress as a replica.</summary>
        public ReplicaDescription Replica => info.Parts.Get(static _ => new ReplicaDescription());
    }
}
