namespace Redis.Server.Modules.RedisReplication;

/// <summary>The module's parts of a node's options, replicated state, services and client sessions.</summary>
internal static class ReplicationParts
{
    extension(ServerOptions options)
    {
        public ReplicationOptions Replication =>
            options.Parts.Get(static ownerOptions => new ReplicationOptions(ownerOptions.Table));
    }

    extension(CommandContext context)
    {
        public SourceState SourceState => context.Parts.Get(static ownerContext => new SourceState(ownerContext));

        public ReplicaFeed ReplicaFeed => context.Parts.Get(static ownerContext => new ReplicaFeed(ownerContext));
    }

    extension(ClientServices services)
    {
        public Replicas Replicas => services.Parts.Get(static ownerServices => new Replicas(ownerServices));
    }

    extension(ClientSession session)
    {
        /// <summary>What the client has announced with REPLCONF, and its progress as a replica.</summary>
        public ReplicaDescription Replica => session.Parts.Get(static _ => new ReplicaDescription());
    }
}
