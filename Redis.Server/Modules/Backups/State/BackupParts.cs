namespace Redis.Server.Modules.Backups;

/// <summary>What backups add to the replicated state.</summary>
internal static class BackupParts
{
    extension(CommandContext context)
    {
        /// <summary>A backup whose data take the place of the cluster's.</summary>
        public Restoring Restoring => context.Parts.Get(static own => new Restoring(own));

        /// <summary>When the cluster was last backed up, and who is at it.</summary>
        public BackupTimes BackupTimes => context.Parts.Get(static own => new BackupTimes(own));

        /// <summary>How far the log is archived.</summary>
        public ArchiveState Archive => context.Parts.Get(static own => new ArchiveState(own));
    }
}
