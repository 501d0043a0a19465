using Raft.Storage.Store;

namespace Raft.Storage;

/// <summary>
/// Names a queue of jobs in a <see cref="RaftStore"/>, and says how its workers retry them. It holds no data, so keep
/// it in a static field. A queue needs no creation, and may have the same name as a table.
/// </summary>
/// <typeparam name="T">The type of the jobs' values, which are stored like those of a table.</typeparam>
public sealed class RaftQueue<T>
{
    /// <summary>Names a queue.</summary>
    /// <param name="name">Identifies the stored jobs.</param>
    /// <exception cref="ArgumentException">The name is empty, has a null character, or is invalid Unicode.</exception>
    public RaftQueue(string name)
    {
        Name = JobKeys.CheckName(name);
        Tables = new QueueTables(name);
        Bodies = RaftTable<T>.OfLibrary(Tables.Bodies);
    }

    /// <summary>The queue's name.</summary>
    public string Name { get; }

    /// <summary>The number of failed attempts after which a job is dead. Default: 10.</summary>
    public int MaxAttempts
    {
        get;
        init
        {
            ArgumentOutOfRangeException.ThrowIfNegativeOrZero(value, nameof(MaxAttempts));
            field = value;
        }
    } = 10;

    /// <summary>
    /// The wait after the first failure. It doubles with each further one until it reaches an hour, and each wait is
    /// up to half as long again, at random. Default: 5 seconds.
    /// </summary>
    public TimeSpan RetryDelay
    {
        get;
        init
        {
            ArgumentOutOfRangeException.ThrowIfLessThan(value, TimeSpan.Zero, nameof(RetryDelay));
            field = value;
        }
    } = TimeSpan.FromSeconds(5);

    /// <summary>
    /// How long a job stays with a worker that has died or is cut off. A running worker renews its lease, so a job may
    /// take any time. From 100 milliseconds to an hour. Default: 30 seconds.
    /// </summary>
    public TimeSpan LeaseTime
    {
        get;
        init => field = RowLease.CheckDuration(value, nameof(LeaseTime));
    } = TimeSpan.FromSeconds(30);

    internal QueueTables Tables { get; }

    internal RaftTable<T> Bodies { get; }
}
