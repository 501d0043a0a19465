namespace Raft.Storage.Driver;

/// <summary>
/// Stores the length of the longest read lease that this member may have granted to a leader, so that the member still
/// honors that lease after a restart.
/// </summary>
internal sealed class LeaseFile(ReplicaFiles files)
{
    public const string FileName = "raft.lease";

    private const string Subject = "the granted lease";

    private readonly NumberFile _file = new(files, FileName, Subject);

    public static void Verify(IDisk disk, string directory) =>
        NumberFile.ReadVerified(disk, Path.Combine(directory, FileName), Subject);

    /// <inheritdoc cref="NumberFile.Read"/>
    public TimeSpan Read() => new(_file.Read());

    /// <inheritdoc cref="NumberFile.Write"/>
    public void Write(TimeSpan lease) => _file.Write(lease.Ticks);
}

/// <summary>
/// Updates the <see cref="LeaseFile"/> when a member restarts with another length of leases. A longer length is written
/// at once, before any such lease is granted. A shorter one must wait until the previous run's leases have expired.
/// </summary>
internal sealed class LeaseRecorder(TimeProvider time)
{
    private (TimeSpan Lease, long DueAt)? _deferred;

    public void Record(ReplicaFiles files, TimeSpan previous, TimeSpan current)
    {
        if (current > previous)
            new LeaseFile(files).Write(current);
        else if (current < previous)
            _deferred = (current, time.Milliseconds() + (long)previous.TotalMilliseconds);
    }

    /// <summary>Called periodically, with the time in monotonic milliseconds.</summary>
    public void WriteIfDue(ReplicaFiles files, DiskBudget disk, long now)
    {
        if (_deferred is var (lease, dueAt) && now > dueAt && !disk.IsFilling)
        {
            _deferred = null;
            new LeaseFile(files).Write(lease);
        }
    }
}
