namespace Redis.Server.Modules.Sharding;

/// <summary>The configuration options of the sharding module.</summary>
internal sealed class ShardingOptions(OptionTable table)
{
    private readonly YesNoOption _isEnabled = table.BeginSection(OptionSection.Raft).Add(new YesNoOption(
        "raft.sharding", false, OptionFlags.None,
        "Share the hash slots with other groups: allows RAFT.SHARDGROUP, and the groups exchange their state."));

    private readonly YesNoOption _isExternal = table.Add(new YesNoOption(
        "raft.external-sharding", false, OptionFlags.FixedAfterInit,
        "An external system gives each group the slots and nodes of the others, so groups do not exchange them."));

    private readonly TextOption _slotConfig = table.Add(new TextOption(
        "raft.slot-config", "0:16383", OptionFlags.FixedAfterInit,
        "The hash slots of a new cluster, read from the node that bootstraps it; empty: none. A member can empty it.",
        SlotRanges.Check, "slot or start:end, comma list")
    { MemberMayChange = static (_, value) => value.Length == 0 });

    private readonly IntegerOption _updateInterval = table.Add(new IntegerOption(
        "raft.shardgroup-update-interval", 5000, 1, int.MaxValue, "ms", OptionFlags.None,
        "How often the leader compares its state with that of the other groups."));

    private readonly IntegerOption _scanSize = table.Add(new IntegerOption(
        "raft.scan-size", 1000, 1, int.MaxValue, "keys", OptionFlags.None,
        "Maximum number of keys that one RAFT.SCAN returns."));

    private readonly EnumOption<MigrationFailure> _migrationDebug = table.BeginSection(OptionSection.Failures).Add(
        new EnumOption<MigrationFailure>("raft.migration-debug", MigrationFailure.None, MigrationFailures,
            OptionFlags.Hidden, "The step at which MIGRATE fails."));

    public bool IsEnabled => _isEnabled.Value;

    public bool IsExternal => _isExternal.Value;

    public string SlotConfig => _slotConfig.Value;

    public bool BootstrapsWithAllSlots => _slotConfig.IsDefault;

    public TimeSpan UpdateInterval => TimeSpan.FromMilliseconds(_updateInterval.Value);

    public int ScanSize => (int)_scanSize.Value;

    public MigrationFailure MigrationDebug => _migrationDebug.Value;

    /// <summary>
    /// Overrides the size above which a migrating value is copied in chunks before its key is locked. Only the
    /// simulator sets it.
    /// </summary>
    public long? LargeValueBytes { get; set; }

    private static (string, MigrationFailure)[] MigrationFailures =>
    [
        ("none", MigrationFailure.None), ("fail-connect", MigrationFailure.Connect),
        ("fail-import", MigrationFailure.Import), ("fail-unlock", MigrationFailure.Unlock),
    ];
}

/// <summary>The step at which raft.migration-debug makes MIGRATE fail.</summary>
internal enum MigrationFailure
{
    None,

    /// <summary>Before connecting to the target group.</summary>
    Connect,

    /// <summary>Before sending the keys.</summary>
    Import,

    /// <summary>After the import, before the keys are deleted from the source.</summary>
    Unlock,
}
