using System.Diagnostics;

namespace Redis.Server.Frontend.Security;

/// <summary>One entry of ACL LOG.</summary>
internal sealed record AclLogEntry(AclReason Reason, AclContext Context, string Object, string User, string Client)
{
    /// <summary>The node-local entry id, starting at 0.</summary>
    public long Id { get; set; }

    public long Count { get; set; } = 1;

    /// <summary>When the denial first occurred, in Unix milliseconds.</summary>
    public long CreatedAt { get; set; } = Platform.UnixMilliseconds;

    public long UpdatedAt { get; } = Platform.UnixMilliseconds;

    /// <summary>The monotonic timestamp of the latest occurrence.</summary>
    public long Timestamp { get; set; } = Platform.Timestamp;

    public TimeSpan Age => Platform.ElapsedSince(Timestamp);

    /// <summary>
    /// Whether another denial repeats this one, and so increments its count instead of adding an entry.
    /// </summary>
    public bool IsRepeatedBy(AclLogEntry other) =>
        Reason == other.Reason && Context == other.Context && Object == other.Object && User == other.User
        && Stopwatch.GetElapsedTime(Timestamp, other.Timestamp) <= AclLog.MergeWindow;
}

/// <summary>ACL LOG: the denials on this node, newest first. Thread-safe.</summary>
internal sealed class AclLog(Func<long> maxLength)
{
    /// <summary>Identical denials within this interval are merged into one entry.</summary>
    public static readonly TimeSpan MergeWindow = TimeSpan.FromSeconds(60);

    private const int MaxMergeCandidates = 10;

    // Texts are truncated, because a client can make a denied key or user name arbitrarily long.
    private const int MaxTextLength = 4096;

    private readonly LinkedList<AclLogEntry> _entries = new();
    private readonly long[] _refusals = new long[Enum.GetValues<AclReason>().Length];
    private long _nextId;

    /// <summary>The number of denials for this reason since startup or CONFIG RESETSTAT.</summary>
    public long CountOf(AclReason reason) => Volatile.Read(ref _refusals[(int)reason]);

    public void Add(AclLogEntry entry)
    {
        entry = entry with { Object = Cut(entry.Object), User = Cut(entry.User), Client = Cut(entry.Client) };
        lock (_entries)
        {
            _refusals[(int)entry.Reason]++;

            LinkedListNode<AclLogEntry>? repeated = FindRepeated(entry);

            if (repeated is not null)
            {
                entry.Count = repeated.Value.Count + 1;
                entry.Id = repeated.Value.Id;
                entry.CreatedAt = repeated.Value.CreatedAt;
                _entries.Remove(repeated);
            }
            else
            {
                entry.Id = _nextId++;
            }

            _entries.AddFirst(entry);
            while (_entries.Count > maxLength())
                _entries.RemoveLast();
        }
    }

    public IReadOnlyList<AclLogEntry> Latest(long count)
    {
        lock (_entries)
            return [.. _entries.Take((int)Math.Min(count, int.MaxValue))];
    }

    /// <summary>Resets the denial counters (CONFIG RESETSTAT).</summary>
    public void ResetCounts()
    {
        lock (_entries)
            Array.Clear(_refusals);
    }

    public void Clear()
    {
        lock (_entries)
            _entries.Clear();
    }

    /// <summary>Searches the newest entries for one that this denial repeats. The caller holds the lock.</summary>
    private LinkedListNode<AclLogEntry>? FindRepeated(AclLogEntry entry)
    {
        LinkedListNode<AclLogEntry>? candidate = _entries.First;
        for (int i = 0; i < MaxMergeCandidates && candidate is not null; i++)
        {
            if (candidate.Value.IsRepeatedBy(entry))
                return candidate;
            candidate = candidate.Next;
        }

        return null;
    }

    private static string Cut(string text) => text.Length <= MaxTextLength ? text : $"{text[..MaxTextLength]}...";
}
