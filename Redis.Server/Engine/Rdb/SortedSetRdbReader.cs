using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Rdb;

internal sealed class SortedSetRdbReader(DataOptions options)
{
    // A set from this server's snapshot must keep its encoding. These thresholds prevent conversion to a listpack.
    private static readonly DataOptions NeverListPack = new() { ZsetMaxListpackEntries = 0 };

    private readonly ListPackReader _listPack = new();
    private readonly ZipListReader _zipList = new();

    /// <summary>Reads one sorted set. Returns null for a skiplist encoding without members.</summary>
    public SortedSetValue? Read(RdbInput input, RdbType type, RdbOrigin origin) => type switch
    {
        RdbType.SortedSetZipList => UnpackSortedSet(input, input.ReadString(), _zipList),
        RdbType.SortedSetListPack => ReadSortedSetListPack(input, origin),
        _ => ReadSortedSet(input, type, origin),
    };

    private SortedSetValue? ReadSortedSet(RdbInput input, RdbType type, RdbOrigin origin)
    {
        SortedSetTable table = new();
        for (int left = input.ReadCount(); left > 0; left--)
        {
            byte[] member = input.ReadString();
            double score = type == RdbType.SortedSet2 ? input.ReadDouble() : input.ReadTextDouble();
            if (double.IsNaN(score))
                throw input.CorruptionError("A sorted set has a score that is not a number");
            if (!table.Set(member, score))
                throw input.CorruptionError("A sorted set has a member twice");
        }

        return table.Count == 0 ? null
            : SortedSetValue.FromTable(table, origin == RdbOrigin.Snapshot ? NeverListPack : options);
    }

    private SortedSetValue ReadSortedSetListPack(RdbInput input, RdbOrigin origin)
    {
        byte[] bytes = input.ReadListPack();
        ListPack pack = input.LoadPack(bytes);
        if (pack.Count % 2 != 0)
            throw input.CorruptionError("A sorted set has a member without score");
        // Keep the listpack as it is if it comes from this server's snapshot, or from a Redis file and is small enough.
        // A client's RESTORE payload is always rebuilt, which checks it for duplicates.
        bool keepsListPack = origin == RdbOrigin.Snapshot
            || (origin == RdbOrigin.Redis && pack.Count / 2 <= options.ZsetMaxListpackEntries);
        return keepsListPack ? SortedSetValue.FromPack(pack) : UnpackSortedSet(input, bytes, _listPack);
    }

    private SortedSetValue UnpackSortedSet(RdbInput input, byte[] bytes, PackedReader reader)
    {
        SortedSetValue set = SortedSetValue.Create(options, 0, 0);
        reader.Reset(bytes);
        while (reader.TryNext(out ReadOnlySpan<byte> next))
        {
            input.ChargeElement();
            byte[] member = next.ToArray();
            if (!Protocol.Numbers.TryParseDouble(reader.Next(), out double score))
                throw input.CorruptionError("A sorted set has a score that is not a number");
            if (!set.Set(member, score, options))
                throw input.CorruptionError("A sorted set has a member twice");
        }

        return set;
    }
}
