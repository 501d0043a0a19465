using System.Diagnostics;
using System.Text;

namespace Raft.Storage.Store;

/// <summary>The state of a job that waits or runs. A later release may append fields to its bytes.</summary>
/// <param name="Failures">The attempts that have failed.</param>
/// <param name="Postponements">How often a build could not read the job's value.</param>
/// <param name="Claim">A random number that identifies the latest lease.</param>
/// <param name="LeaseMilliseconds">The duration of that lease.</param>
/// <param name="Trace">The W3C id of the span that has enqueued the job, or empty.</param>
internal readonly record struct JobRow(int Failures, int Postponements, long Claim, int LeaseMilliseconds, string Trace)
{
    public static JobRow Read(byte[] bytes)
    {
        ByteReader reader = new(bytes.AsSpan(), from: 0);
        return new JobRow(
            reader.Int(), reader.Int(), reader.Long(), reader.Int(),
            Encoding.ASCII.GetString(reader.Take(reader.Byte())));
    }

    public byte[] ToBytes()
    {
        byte[] bytes = new byte[(3 * sizeof(int)) + sizeof(long) + 1 + Trace.Length];
        new ByteWriter(bytes).Put(Failures).Put(Postponements).Put(Claim).Put(LeaseMilliseconds)
            .Put((byte)Trace.Length).Skip(Trace.Length, out Span<byte> trace).End();
        Encoding.ASCII.GetBytes(Trace, trace);
        return bytes;
    }
}

/// <summary>The four tables of a queue, and the moves of a job between them.</summary>
/// <remarks>
/// Each job has a row in <see cref="Bodies"/>, and one in exactly one other table. A job's rows in <see cref="Due"/>
/// and <see cref="Leased"/> have the same size, so that a full store refuses no move. Nothing here scans, and an
/// enqueue reads nothing, so transactions conflict only if they move the same job.
/// </remarks>
internal sealed class QueueTables(string queue)
{
    public const string BodiesSuffix = "\0jobs";

    /// <summary>With an error of this length, a dead job needs no more space than a leased one.</summary>
    public const int BriefErrorBytes = 35;

    public const int MaxErrorBytes = 1000;

    /// <summary>The values, by id.</summary>
    public string Bodies { get; } = queue + BodiesSuffix;

    /// <summary>A <see cref="JobRow"/> for each waiting job, by <see cref="JobKeys.Of"/>.</summary>
    public string Due { get; } = queue + "\0due";

    /// <summary>The same for each running job. Its key stays, so that a returned job keeps its place.</summary>
    public string Leased { get; } = queue + "\0leased";

    /// <summary>The attempts (4 bytes), the time (8) and the error of each dead job, by id.</summary>
    public string Dead { get; } = queue + "\0dead";

    /// <summary>Lets a job wait for its first attempt.</summary>
    public void Add(RaftTransaction transaction, string id, long due)
    {
        string? trace = Activity.Current is { Recorded: true, IdFormat: ActivityIdFormat.W3C } span ? span.Id : null;
        transaction.Write(Due, JobKeys.Of(due, id), new JobRow(0, 0, 0, 0, trace ?? "").ToBytes(), null);
    }

    /// <summary>Leases waiting jobs, unless one of them has changed since it was seen.</summary>
    /// <remarks>A lease that took other jobs instead would make the whole table hot, and so delay enqueues.</remarks>
    public bool TryLease(RaftTransaction transaction, List<StoreItem> jobs, long claim, TimeSpan duration)
    {
        if (!jobs.TrueForAll(job => transaction.ReadItem(Due, job.Key)?.Stamp == job.Stamp))
            return false;

        foreach (StoreItem job in jobs)
        {
            JobRow row = JobRow.Read(job.Value!) with
            {
                Claim = claim,
                LeaseMilliseconds = (int)Math.Ceiling(duration.TotalMilliseconds),
            };
            transaction.Write(Due, job.Key, null, null);
            transaction.Write(Leased, job.Key, row.ToBytes(), null);
        }

        return true;
    }

    /// <summary>The row of a lease; null if the lease has ended.</summary>
    public StoreItem? FindLease(RaftTransaction transaction, string key, long claim) =>
        transaction.ReadItem(Leased, key) is { Value: { } row } lease && JobRow.Read(row).Claim == claim ? lease : null;

    /// <summary>Gives the row of a lease a new stamp, which shows the other workers that its holder is alive.</summary>
    public bool TryRenew(RaftTransaction transaction, string key, long claim)
    {
        if (FindLease(transaction, key, claim) is not { } lease)
            return false;

        transaction.Write(Leased, key, lease.Value, null);
        return true;
    }

    public void Complete(RaftTransaction transaction, string key)
    {
        transaction.Write(Leased, key, null, null);
        transaction.Write(Bodies, JobKeys.IdIn(key), null, null);
    }

    /// <summary>Lets a leased job wait again.</summary>
    public void Return(RaftTransaction transaction, string key, JobRow row, long due)
    {
        transaction.Write(Leased, key, null, null);
        transaction.Write(Due, JobKeys.Of(due, JobKeys.IdIn(key)), row.ToBytes(), null);
    }

    /// <summary>Moves a leased job to the dead ones.</summary>
    public void Bury(RaftTransaction transaction, string key, int attempts, long time, ReadOnlySpan<byte> error)
    {
        byte[] row = new byte[sizeof(int) + sizeof(long) + error.Length];
        new ByteWriter(row).Put(attempts).Put(time).Put(error).End();
        transaction.Write(Leased, key, null, null);
        transaction.Write(Dead, JobKeys.IdIn(key), row, null);
    }
}
