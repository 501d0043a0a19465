namespace Redis.Server.Modules.Backups;

/// <summary>What backups add to the replicated state.</summary>
internal static class BackupParts
{
    extension(CommandContext context)
    {
        /// <summary>The restore in progress, if any.</summary>
        public RestoreState RestoreState => context.Parts.Get(static ownerContext => new RestoreState(ownerContext));

        /// <summary>The time of the last backup, and the lease for the next.</summary>
        public BackupTimes BackupTimes => context.Parts.Get(static ownerContext => new BackupTimes(ownerContext));

        /// <summary>How far the log is archived.</summary>
        public ArchiveState Archive => context.Parts.Get(static ownerContext => new ArchiveState(ownerContext));
    }
}
