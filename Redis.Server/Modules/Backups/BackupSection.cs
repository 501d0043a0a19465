namespace Redis.Server.Modules.Backups;

/// <summary>The options for scheduled backups.</summary>
internal sealed class BackupSection(OptionTable table)
{
    private readonly IntegerOption _interval = table.BeginBefore("slowlog-log-slower-than", OptionSection.Backups).Add(
        new IntegerOption(
            "backup-every", 0, 0, int.MaxValue, "s", OptionFlags.NotInRedis,
            "How often the cluster is backed up, by one of the nodes that have this option; 0: never."));

    /// <summary>The interval between backups; zero disables them.</summary>
    public TimeSpan Interval => TimeSpan.FromSeconds(_interval.Value);

    // The value may name a program that the server will run, so it is a protected config (enable-protected-configs).
    private readonly TextOption _destination = table.Add(new TextOption(
        "backup-to", "", OptionFlags.NotInRedis | OptionFlags.Protected,
        "Where backups and the log archive are stored: a directory, or a storage program.", accepts: "path"));

    /// <summary>The directory or program that receives backups; empty if none is configured.</summary>
    public string Destination => _destination.Value;

    private readonly IntegerOption _retentionCount = table.Add(new IntegerOption(
        "backup-keep", 7, 0, int.MaxValue, "", OptionFlags.NotInRedis,
        "How many backups are kept. Older ones are deleted, with the archived log before them; 0: keep all."));

    public int RetentionCount => (int)_retentionCount.Value;

    private readonly IntegerOption _archiveEvery = table.Add(new IntegerOption(
        "backup-archive-every", 30, 0, 3600, "s", OptionFlags.NotInRedis,
        "How often the leader copies new log entries to backup-to, for point-in-time recovery; 0: never."));

    /// <summary>The longest interval between uploads of the log; zero disables the archive.</summary>
    public TimeSpan ArchiveEvery => TimeSpan.FromSeconds(_archiveEvery.Value);

    private readonly MemoryOption _archiveMaxSize = table.Add(new MemoryOption(
        "backup-archive-max-size", 0, 0, OptionFlags.NotInRedis,
        "How much archived log each group keeps; beyond it the oldest is deleted. 0: as much as fits."));

    public long ArchiveMaxSize => _archiveMaxSize.Value;

    /// <summary>Opens the destination. The simulator substitutes a store in memory.</summary>
    public Func<string, TimeSpan, CancellationToken, IBackupStore> OpenStore { get; set; } = BackupStores.Open;
}

internal static class BackupOptions
{
    extension(ServerOptions options)
    {
        public BackupSection Backups => options.Parts.Get(static owner => new BackupSection(owner.Table));
    }
}
