using System.Globalization;
using System.Reflection;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Types;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Simulation;

/// <summary>Records which page sizes and thresholds the ApplicationLoads cross, and which way.</summary>
internal sealed class Thresholds
{
    private static readonly DataOptions Defaults = new();
    private static readonly long Page = Constant(typeof(IdTable<int>), "PageSize");
    private static readonly long Chunk = Constant(typeof(ChunkedEntries<int>), "ChunkSize");
    private static readonly long Leaf = Constant(typeof(ScoreTreeLeaf), "MaxEntries");
    private static readonly long Frozen = Constant(typeof(SnapshotView), "LargeValueBytes");

    private static readonly (string Name, Func<CommandContext, long?> Measure, long[] Limits)[] Rows =
    [
        ("entries of a stream", state => Jobs(state)?.Count, [Defaults.StreamNodeMaxEntries]),
        ("nodes of a stream", state => Jobs(state)?.NodeCount, [1, Page]),
        ("bytes of a stream", state => Jobs(state)?.CountedBytes,
            [NodeBlocks.DefaultNodeSize, Frozen, Constant(typeof(NodeBlocks), "MaxBlockSize")]),
        ("pending entries", state => Jobs(state)?.Groups[0].PendingCount, [Page, 4 * Page]),
        ("entries of a consumer", state => Jobs(state)?.Groups[0].FindConsumer("ann"u8)?.PendingCount,
            [Page, 3 * Page]),
        ("idempotency ids", state => Jobs(state)?.Producers?.All.Count, [Page]),
        ("members of a sorted set", state => Find(state, "board"u8).Object?.Count,
            [Leaf, Defaults.ZsetMaxListpackEntries, Chunk, Leaf * Constant(typeof(ScoreTreeBranch), "MaxChildren")]),
        ("bytes of a sorted set", state => Find(state, "board"u8).MemoryBytes, [RecordHeader.MaxBytes, Frozen]),
        ("members of a set", state => Find(state, "tags"u8).Object?.Count,
            [Defaults.SetMaxListpackEntries, Defaults.SetMaxIntsetEntries, Chunk]),
        ("bytes of a set", state => Find(state, "tags"u8).MemoryBytes, [RecordHeader.MaxBytes, Frozen]),
        ("fields of a hash", state => Find(state, "profile"u8).Object?.Count,
            [Constant(typeof(HashValue), "MaxFlatFields"), Defaults.HashMaxListpackEntries, Chunk]),
        ("bytes of a hash", state => Find(state, "profile"u8).CountedBytes,
            [RecordHeader.MaxBytes, RecordHeader.MaxLongBytes, Constant(typeof(ElementBlocks), "MaxBlockBytes"),
                Frozen]),
        ("expiring fields", state => (Find(state, "profile"u8).Object as HashValue)?.Expiry?.Count,
            [0, HashAccess.ExpiriesPerWrite]),
        ("nodes of a list", state => (Find(state, "feed"u8).Object as QuickList)?.NodeCount, [1, 5]),
        ("bytes of a list", state => Find(state, "feed"u8).CountedBytes, [RecordHeader.MaxBytes, Frozen]),
        ("bytes of a string", state => Find(state, "text"u8).Length,
            [Constant(typeof(RedisValue), "MaxEmbeddedLength"), RecordHeader.MaxBytes, RecordHeader.MaxLongBytes,
                FrozenString.MinLength]),
        ("bytes of a HyperLogLog", state => Find(state, "visitors"u8).Length, [Defaults.HllSparseMaxBytes]),
        ("expiring keys", state => state.Databases[0].ExpiringCount,
            [Constant(typeof(CommandRunner), "MaxExpiriesPerEntry"), Chunk, Constant(typeof(ExpiryHeap), "ChunkSize")]),
        ("cached scripts", state => Scripts.Of(state).Cache.Count, [ScriptCache.MaxEvalScripts - 1]),
    ];

    private readonly HashSet<string> _crossed = [];
    private readonly long[] _last = new long[Rows.Length];

    public IEnumerable<string> Missed =>
        from row in Rows
        from limit in row.Limits
        from isUp in (bool[])[true, false]
        where !_crossed.Contains(NameOf(row.Name, limit, isUp))
        select NameOf(row.Name, limit, isUp);

    /// <summary>Call it before the first entry of each engine.</summary>
    public void Reset() => Array.Clear(_last);

    public void Measure(CommandContext state)
    {
        for (int i = 0; i < Rows.Length; i++)
        {
            long now = Rows[i].Measure(state) ?? 0;
            foreach (long limit in Rows[i].Limits)
            {
                if (now > limit != _last[i] > limit)
                    _crossed.Add(NameOf(Rows[i].Name, limit, isUp: now > limit));
            }

            _last[i] = now;
        }
    }

    private static string NameOf(string row, long limit, bool isUp) => $"{row} {(isUp ? "above" : "down to")} {limit}";

    private static long Constant(Type type, string name) => Convert.ToInt64(
        type.GetField(name, BindingFlags.Static | BindingFlags.NonPublic)!.GetValue(null),
        CultureInfo.InvariantCulture);

    private static RedisValue Find(CommandContext state, ReadOnlySpan<byte> key) => state.Databases[0].Peek(key);

    private static StreamValue? Jobs(CommandContext state) => Find(state, "jobs"u8).Object as StreamValue;
}
