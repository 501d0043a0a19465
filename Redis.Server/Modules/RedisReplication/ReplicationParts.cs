using Redis.Server.Modules.Backups;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>What following a Redis and feeding plain replicas add to the replicated state.</summary>
internal static class ReplicationParts
{
    extension(CommandContext context)
    {
        /// <summary>The Redis whose data the cluster copies, where it does.</summary>
        public Following Following => context.Parts.Get(static own =>
        {
            Following made = new(own);
            own.WriteGuard = made;
            return made;
        });

        /// <summary>A backup whose data take the place of the cluster's.</summary>
        public Restoring Restoring => context.Parts.Get(static own => new Restoring(own));

        /// <summary>When the cluster was last backed up, and who is at it.</summary>
        public BackupTimes BackupTimes => context.Parts.Get(static own => new BackupTimes(own));

        /// <summary>What plain replicas are told.</summary>
        public ReplicaFeed ReplicaFeed => context.Parts.Get(static own => new ReplicaFeed(own));
    }
}
