namespace Redis.Server.Snapshots;

/// <summary>
/// The option save, on a node in place of one Redis. The log has every write, but backup jobs copy the RDB file, and a
/// Redis that is put back after a crash reads nothing else. A group's members are spared the additional snapshots.
/// </summary>
internal sealed class SavePoints
{
    private readonly SnapshotManager _snapshots;
    private readonly Databases _databases;
    private readonly Func<bool> _hasPeers;
    private volatile (long Seconds, long Changes)[] _points = [];
    private volatile Capture _captured = new(Index: 0, Writes: 0);
    private long _savedWrites;

    public SavePoints(SnapshotManager snapshots, RdbSnapshots format, Databases databases, Func<bool> hasPeers,
        ServerOptions options)
    {
        _snapshots = snapshots;
        _databases = databases;
        _hasPeers = hasPeers;
        format.Captured += index => _captured = new Capture(index, databases.Writes);
        options.Table.Changed += _ => Configure();
        Configure();

        void Configure() => _points = [.. options.Persistence.SavePoints];
    }

    /// <summary>Whether a save point has been reached. Called at each tick.</summary>
    public bool IsDue()
    {
        if (_points.Length == 0 || _hasPeers())
            return false;

        // A capture counts only once its file is the latest snapshot, because it may fail, or serve a backup.
        Capture captured = _captured;
        if (captured.Index == _snapshots.Latest.Last.Index)
            _savedWrites = captured.Writes;

        long changes = _databases.Writes - _savedWrites;
        double age = (Platform.UtcNow - _snapshots.LastTakenAt).TotalSeconds;
        foreach ((long Seconds, long Changes) point in _points)
        {
            if (age >= point.Seconds && changes >= point.Changes)
                return true;
        }

        return false;
    }

    private sealed record Capture(long Index, long Writes);
}
