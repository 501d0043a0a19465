using System.Diagnostics;
using Raft.Storage;

namespace Redis.Server.Security;

/// <summary>Where a command was refused.</summary>
internal enum AclContext
{
    TopLevel,
    Multi,
    Lua,
}

/// <summary>One line of ACL LOG.</summary>
internal sealed record AclLogEntry(AclReason Reason, AclContext Context, string Object, string User, string Client)
{
    /// <summary>Its number on this node, counted from 0.</summary>
    public long Id { get; set; }

    public long Count { get; set; } = 1;

    /// <summary>First and last time, as Unix time in milliseconds.</summary>
    public long CreatedAt { get; set; } = Platform.UtcNow.ToUnixTimeMilliseconds();

    public long UpdatedAt { get; } = Platform.UtcNow.ToUnixTimeMilliseconds();

    public long At { get; set; } = Platform.Timestamp;

    public TimeSpan Age => Platform.ElapsedSince(At);

    /// <summary>Whether another refusal is the same: then it is counted, not repeated.</summary>
    public bool IsLike(AclLogEntry other) =>
        Reason == other.Reason && Context == other.Context && Object == other.Object && User == other.User
        && Stopwatch.GetElapsedTime(At, other.At) <= AclLog.Together;
}

/// <summary>ACL LOG: what was refused on this node, latest first. Any thread.</summary>
internal sealed class AclLog(Func<long> maxLength)
{
    /// <summary>Equal refusals within this time are one entry.</summary>
    public static readonly TimeSpan Together = TimeSpan.FromSeconds(60);

    private const int LookedAt = 10;

    private readonly LinkedList<AclLogEntry> _entries = new();
    private readonly long[] _refusals = new long[Enum.GetValues<AclReason>().Length];
    private long _nextId;

    /// <summary>How often something was refused for this reason since start.</summary>
    public long CountOf(AclReason reason) => Volatile.Read(ref _refusals[(int)reason]);

    public void Add(AclLogEntry entry)
    {
        lock (_entries)
        {
            _refusals[(int)entry.Reason]++;
            LinkedListNode<AclLogEntry>? like = _entries.First;
            for (int i = 0; like is not null && !like.Value.IsLike(entry); i++)
                like = i + 1 < LookedAt ? like.Next : null;

            if (like is not null)
            {
                entry.Count = like.Value.Count + 1;
                entry.Id = like.Value.Id;
                entry.CreatedAt = like.Value.CreatedAt;
                _entries.Remove(like);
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

    /// <summary>CONFIG RESETSTAT.</summary>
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
}
