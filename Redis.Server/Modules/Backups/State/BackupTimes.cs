using System.Globalization;
using System.Text;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// The time of the last backup, and a lease that lets exactly one node take the next scheduled one. Part of the
/// replicated state.
/// </summary>
internal sealed class BackupTimes(CommandContext context) : ISnapshotPart
{
    private const string Field = "raft-backup";

    // The holder renews the lease every few seconds.
    private const long LeaseMilliseconds = 15_000;

    // The node that took the last backup gets a head start: other nodes wait an extra (backup interval / this number).
    // So the same node normally takes all backups. The backups then end up in one place, even if each node has its own
    // backup directory.
    private const int TakeoverDivisor = 10;

    // The node that holds the lease, or held it last.
    private string _node = "";
    private bool _isRunning;
    private long _renewedAt;
    private long _lastAt;

    // When the current lease was acquired, and the same for the last backup that completed under a lease. Snapshots
    // omit both, so they may differ between nodes, and no entry may depend on them.
    private long _beganAt;
    private long _scheduledAt;

    /// <summary>
    /// When the last backup ended, by the log's timestamps, in milliseconds; 0 if none is known. Thread-safe.
    /// </summary>
    public long LastAt => Volatile.Read(ref _lastAt);

    /// <summary>
    /// The start time of the last scheduled backup whose completion this node has seen; 0 if there was none.
    /// Thread-safe.
    /// </summary>
    public long ScheduledAt => Volatile.Read(ref _scheduledAt);

    public static BackupTimes Of(CommandContext context) =>
        context.State.Parts.Get(static owner => new BackupTimes(owner));

    /// <summary>Whether a node holds the lease at this time. Thread-safe.</summary>
    public bool IsRunningAt(long time) =>
        Volatile.Read(ref _isRunning) && time - Volatile.Read(ref _renewedAt) < LeaseMilliseconds;

    /// <summary>Acquires or renews the lease; false if no backup is due, or another node holds the lease.</summary>
    /// <param name="node">The node's name.</param>
    /// <param name="interval">Milliseconds from one backup to the next.</param>
    public bool TryBegin(string node, long interval)
    {
        bool isOwn = _node == node;
        long takeoverDelay = isOwn || _lastAt == 0 ? 0 : interval / TakeoverDivisor;
        long due = _lastAt + interval + takeoverDelay;
        bool isTaken = _isRunning && !isOwn && context.Now - _renewedAt < LeaseMilliseconds;
        if (isTaken || context.Now < due)
            return false;

        if (!IsRunningAt(context.Now))
            _beganAt = context.Now;
        _node = node;
        _isRunning = true;
        _renewedAt = context.Now;
        return true;
    }

    /// <summary>
    /// Records that a backup has completed now, and releases the lease. A manual backup counts too, although it
    /// acquires no lease.
    /// </summary>
    public void Done()
    {
        if (IsRunningAt(context.Now))
            Volatile.Write(ref _scheduledAt, _beganAt);

        _isRunning = false;
        Volatile.Write(ref _lastAt, context.Now);
    }

    public void Save(RdbExtras extras)
    {
        if (_node.Length > 0 || _lastAt > 0)
        {
            extras.Add(Field, Encoding.Latin1.GetBytes(string.Create(CultureInfo.InvariantCulture,
                $"{_lastAt} {_renewedAt} {(_isRunning ? 1 : 0)} {_node}")));
        }
    }

    public void Restore(RdbExtras extras)
    {
        string text = extras.Find(Field) is { } bytes ? Encoding.Latin1.GetString(bytes) : "0 0 0 ";
        if (text.Split(' ') is not [var last, var renewed, var running, var node])
            throw new FormatException($"'{text}' is not a valid value of {Field}");

        _node = node;
        _isRunning = running == "1";
        _renewedAt = Parse(renewed);
        Volatile.Write(ref _lastAt, Parse(last));

        static long Parse(string number) => long.Parse(number, NumberStyles.None, CultureInfo.InvariantCulture);
    }
}
