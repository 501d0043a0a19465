namespace Redis.Server.Modules.Backups;

/// <summary>The options for scheduled backups.</summary>
internal sealed class BackupSection(OptionTable table)
{
    private readonly IntegerOption _every = table.BeginBefore("slowlog-log-slower-than", OptionSection.Backups).Add(
        new IntegerOption(
            "backup-every", 0, 0, int.MaxValue, "s", OptionFlags.Ours,
            "How often the cluster is backed up, by one of the nodes that have this option; 0: never."));

    /// <summary>The interval between backups; zero disables them.</summary>
    public TimeSpan Every => TimeSpan.FromSeconds(_every.Value);

    // Protected, because the value may name a program that the server will run.
    private readonly TextOption _to = table.Add(new TextOption(
        "backup-to", "", OptionFlags.Ours | OptionFlags.Protected,
        "Where backups go: a directory, or a program that keeps them.", accepts: "path"));

    /// <summary>The directory or program that receives backups; empty if none is configured.</summary>
    public string To => _to.Value;

    private readonly IntegerOption _keep = table.Add(new IntegerOption(
        "backup-keep", 7, 0, int.MaxValue, "", OptionFlags.Ours,
        "How many backups there are to be; older ones are deleted. 0: all stay."));

    public int Keep => (int)_keep.Value;
}

internal static class BackupOptions
{
    extension(ServerOptions options)
    {
        public BackupSection Backups => options.Parts.Get(static own => new BackupSection(own.Table));
    }
}
