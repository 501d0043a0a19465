using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Rdb;

internal sealed class ListRdbReader(DataOptions options)
{
    private readonly ZipListReader _zipList = new();

    public QuickList Read(RdbInput input, RdbType type) => type switch
    {
        RdbType.List => ReadList(input),
        RdbType.ListZipList => ReadPackedList(input),
        _ => ReadQuickList(input, type),
    };

    private QuickList ReadList(RdbInput input)
    {
        QuickList list = new(options.ListMaxListpackSize);
        for (int left = input.ReadCount(); left > 0; left--)
            list.PushTail(input.ReadString(), options);
        return list;
    }

    private QuickList ReadPackedList(RdbInput input)
    {
        QuickList list = new(options.ListMaxListpackSize);
        _zipList.Reset(input.ReadString());
        while (_zipList.TryNext(out ReadOnlySpan<byte> element))
            list.PushTail(element, options);
        return list;
    }

    private QuickList ReadQuickList(RdbInput input, RdbType type)
    {
        QuickList list = new(options.ListMaxListpackSize);
        for (int left = input.ReadCount(); left > 0; left--)
        {
            ulong container = type == RdbType.ListQuickList2 ? input.ReadLength() : RdbFormat.QuickListPacked;
            bool isListPack = container == RdbFormat.QuickListPacked && type == RdbType.ListQuickList2;
            byte[] node = isListPack ? input.ReadListPack() : input.ReadString();
            ListPack pack = container switch
            {
                RdbFormat.QuickListPlain => PackOf(node),
                RdbFormat.QuickListPacked when type == RdbType.ListQuickList => Repack(node),
                RdbFormat.QuickListPacked => input.LoadPack(node),
                _ => throw input.CorruptionError($"Unknown quicklist container {container}"),
            };
            if (!pack.IsEmpty)
                list.AppendPack(pack, container == RdbFormat.QuickListPlain);
        }

        return list;
    }

    private static ListPack PackOf(ReadOnlySpan<byte> element)
    {
        ListPack pack = ListPack.Create();
        pack.Append(PackedElement.FromText(element));
        return pack;
    }

    private ListPack Repack(byte[] zipList)
    {
        ListPack pack = ListPack.Create(zipList.Length);
        _zipList.Reset(zipList);
        while (_zipList.TryNext(out ReadOnlySpan<byte> element))
            pack.Append(PackedElement.FromText(element));
        return pack;
    }
}
