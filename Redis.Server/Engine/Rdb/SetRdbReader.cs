using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Rdb;

internal sealed class SetRdbReader(DataOptions options)
{
    private readonly ListPackReader _listPack = new();

    /// <summary>Reads a set. Returns null for an empty listpack.</summary>
    public SetValue? Read(RdbInput input, RdbType type, RdbOrigin origin) => type switch
    {
        RdbType.Set => ReadSet(input, origin),
        RdbType.SetIntSet => ReadIntSet(input, origin),
        _ => ReadPackedSet(input),
    };

    private SetValue ReadSet(RdbInput input, RdbOrigin origin)
    {
        int count = input.ReadCount();
        // A set from this server's own snapshot must regain the encoding that it had when it was saved. The writer
        // assumes fixed size limits, so use those instead of the configured ones.
        bool isSnapshot = origin == RdbOrigin.Snapshot;
        DataOptions limits = isSnapshot ? SetEncodingField.DefaultLimits : options;

        // A large set starts as a hash table. A small one starts as a listpack (own snapshot) or an intset (other
        // sources), and Add converts it if necessary.
        SetValue set;
        if (count > (isSnapshot ? limits.SetMaxListpackEntries : limits.SetMaxIntsetEntries))
            set = SetValue.CreateTable();
        else if (isSnapshot)
            set = SetValue.FromMembers(ListPack.Create());
        else
            set = SetValue.CreateIntegers();

        for (int left = count; left > 0; left--)
        {
            if (!set.Add(input.ReadString(), limits))
                throw input.CorruptionError("A set has a member twice");
        }

        return set;
    }

    private SetValue ReadIntSet(RdbInput input, RdbOrigin origin)
    {
        if (!IntSet.TryLoad(input.ReadString(), out IntSet integers))
            throw input.CorruptionError("Damaged intset");
        SetValue set = SetValue.FromIntegers(integers);
        if (origin == RdbOrigin.Snapshot || set.Count <= options.SetMaxIntsetEntries)
            return set;

        // The set exceeds the limit for an intset, and a hash table needs more memory, so charge the command's memory
        // budget first. TableEntry excludes the member itself; the estimate for each member is twice that size.
        input.Charge?.Invoke(2L * set.Count * CountedSize.TableEntry);
        SetValue table = SetValue.CreateTable();
        for (int i = 0; i < set.Count; i++)
            table.Add(set[i], options);
        return table;
    }

    // The origin matters only for this server's own snapshots, and they never hold this RDB type: SetSerializer writes
    // a listpack as RdbType.Set.
    private SetValue? ReadPackedSet(RdbInput input)
    {
        _listPack.Reset(input.ReadListPack());
        SetValue? set = null;
        while (_listPack.TryNext(out ReadOnlySpan<byte> member))
        {
            input.ChargeElement();
            set ??= SetValue.CreateFor(member, options);
            if (!set.Add(member, options))
                throw input.CorruptionError("A set has a member twice");
        }

        return set;
    }
}
