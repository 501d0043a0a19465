namespace Redis.Server.Frontend.Configuration;

/// <summary>Hidden fault-injection options, which let tests delay or break parts of a node.</summary>
internal sealed class FaultInjectionSection(OptionTable table)
{
    private const OptionFlags Hidden = OptionFlags.Hidden;

    private readonly IntegerOption _clockOffset = table.BeginSection(OptionSection.Failures).Add(new IntegerOption(
        "raft.clock-offset", 0, -1_000_000_000_000, int.MaxValue, "ms", Hidden,
        "How far this node's clock is ahead of the machine's."));

    /// <summary>Simulated clock skew in milliseconds, added to the machine's wall clock.</summary>
    public long ClockOffset => _clockOffset.Value;

    private readonly IntegerOption _logDelayApply = table.Add(new IntegerOption(
        "raft.log-delay-apply", 0, 0, int.MaxValue, "µs", Hidden, "Sleep before each entry is applied."));

    public TimeSpan LogDelayApply => TimeSpan.FromMicroseconds(_logDelayApply.Value);

    private readonly YesNoOption _logDisableApply = table.Add(new YesNoOption(
        "raft.log-disable-apply", false, Hidden, "Apply no entries."));

    public bool LogDisableApply => _logDisableApply.Value;

    private readonly TextOption _failKeys = table.Add(new TextOption(
        "raft.fail-keys", "", Hidden | OptionFlags.Immutable,
        "A write of this key followed by throw, oom, hang or overflow makes the node fail in that way."));

    public string FailKeys => _failKeys.Value;

    private readonly MemoryOption _logAutoMinSize = table.Add(new MemoryOption(
        "raft.log-auto-min-size", LogSizeOption.InitialBytes, 0, Hidden,
        "The lowest limit with raft.log-max-file-size auto."));

    public long LogAutoMinSize => _logAutoMinSize.Value;

    private readonly IntegerOption _snapshotDelay = table.Add(new IntegerOption(
        "raft.snapshot-delay", 0, 0, int.MaxValue, "s", Hidden, "Sleep before a snapshot is finished."));

    public TimeSpan SnapshotDelay => TimeSpan.FromSeconds(_snapshotDelay.Value);

    private readonly YesNoOption _snapshotFail = table.Add(new YesNoOption(
        "raft.snapshot-fail", false, Hidden, "Let every snapshot fail."));

    public bool SnapshotFail => _snapshotFail.Value;

    private readonly YesNoOption _snapshotDisable = table.Add(new YesNoOption(
        "raft.snapshot-disable", false, Hidden, "Take no snapshots."));

    public bool SnapshotDisable => _snapshotDisable.Value;

    private readonly YesNoOption _snapshotDisableLoad = table.Add(new YesNoOption(
        "raft.snapshot-disable-load", false, Hidden, "Refuse snapshots from the leader."));

    public bool SnapshotDisableLoad => _snapshotDisableLoad.Value;

    private readonly IntegerOption _keyLoadDelay = table.Add(new IntegerOption(
        "key-load-delay", 0, int.MinValue, int.MaxValue, "µs", Hidden,
        "Sleep after each key of a snapshot that is loaded; -N: 1 µs after N keys."));

    /// <summary>The delay per loaded key, in microseconds.</summary>
    public double KeyLoadDelay => MicrosecondsPerKey(_keyLoadDelay.Value);

    private readonly IntegerOption _keySaveDelay = table.Add(new IntegerOption(
        "rdb-key-save-delay", 0, int.MinValue, int.MaxValue, "µs", Hidden,
        "Sleep for each key of a snapshot before it is finished; -N: 1 µs for N keys."));

    /// <summary>The delay per saved key, in microseconds.</summary>
    public double KeySaveDelay => MicrosecondsPerKey(_keySaveDelay.Value);

    /// <summary>Converts an option value: N means N µs per key, and -N means 1 µs per N keys.</summary>
    private static double MicrosecondsPerKey(long value) => value < 0 ? -1.0 / value : value;
}
