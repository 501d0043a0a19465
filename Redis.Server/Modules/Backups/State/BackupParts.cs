namespace Redis.Server.Modules.Backups;

/// <summary>
/// Adds the replicated state of backups to <see cref="CommandContext"/> as extension properties. Each object is created
/// on first use, and stored in the context's <c>Parts</c>.
/// </summary>
internal static class BackupParts
{
    extension(CommandContext context)
    {
        /// <summary>The restore in progress, if any.</summary>
        public RestoreState RestoreState => context.Parts.Get(static ownerContext => new RestoreState(ownerContext));

        /// <summary>
        /// The time of the last backup, and a lease that lets exactly one node take the next scheduled backup.
        /// </summary>
        public BackupTimes BackupTimes => context.Parts.Get(static ownerContext => new BackupTimes(ownerContext));

        /// <summary>How far the Raft log has been archived for point-in-time restores.</summary>
        public ArchiveState Archive => context.Parts.Get(static ownerContext => new ArchiveState(ownerContext));
    }
}
