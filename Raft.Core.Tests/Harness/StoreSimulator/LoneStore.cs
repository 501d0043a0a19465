using Raft.Storage.Store;

namespace Raft.Core.Tests.Harness;

/// <summary>The replicated state of a store without a node, to which a test applies entries.</summary>
internal sealed class LoneStore
{
    private long _sequence;

    public ReplicatedStore Store { get; private set; } = new();

    public long Time { get; set; } = 1;

    public long Term { get; set; } = 1;

    /// <summary>Null for the entries of protocol 10.</summary>
    public int? ApplicationVersion { get; init; } = 0;

    public static ReplicatedStore Copy(ReplicatedStore store) =>
        StoreSnapshot.Read(new MemoryStream(Save(store, isDigest: false)));

    public static byte[] Save(ReplicatedStore store, bool isDigest)
    {
        using MemoryStream snapshot = new();
        StoreSnapshot.Capture(store, isDigest)(snapshot);
        return snapshot.ToArray();
    }

    /// <summary>Continues from a snapshot.</summary>
    public void Reload() => Store = Copy(Store);

    /// <summary>Commits writes, of which one without a length removes its key. Returns the verdict.</summary>
    public long Commit(params IEnumerable<(string Table, string Key, int? Length, long Lifetime)> writes)
    {
        OperationWriter writer = new(CommitHeader.Size);
        if (ApplicationVersion is { } version)
            writer.ApplicationVersion(version);

        foreach ((string table, string key, int? length, long lifetime) in writes)
            writer.Write(table, key, length is { } bytes ? new byte[bytes] : null, lifetime);

        byte[] entry = writer.Finish();
        _sequence++;
        new CommitHeader(Session: 1, _sequence, _sequence, Store.Sessions.Position).Write(entry);
        return Apply(entry);
    }

    /// <summary>Sets the keys with some numbers in one transaction.</summary>
    public long Set(string table, int first, int count, long lifetime = 0, int length = 1) =>
        Commit(Enumerable.Range(first, count).Select(key => (table, $"{key}", (int?)length, lifetime)));

    public long Apply(params byte[] entry) => Store.Apply(entry, Term, Time);

    /// <summary>The changes of a table, such as "+a -b;", where a semicolon ends a transaction. Null if lost.</summary>
    public string? ChangesAfter(string table, long version) =>
        Store.History.ChangesAfter(table, version) is { } all ? string.Concat(all.Select(Describe)).TrimStart() : null;

    private static string Describe(StoreItem? change) =>
        change is null ? ";" : $" {(change.Value is null ? '-' : '+')}{change.Key}";
}
