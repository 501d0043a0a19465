using System.Buffers.Binary;
using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Engine.Rdb;

/// <summary>The listpacks of Redis 8.8.0, in which entries of three sizes have a shorter back length.</summary>
internal sealed class ShortBackLengthTests
{
    // An entry has five bytes before a long text.
    private const int Smallest = 16383 - 5, Middle = 2097151 - 5, Largest = 268435455 - 5;

    [Test]
    public void EachType_IsRestoredWhole_WithEitherWidth(
        [Values(RdbType.ListQuickList2, RdbType.SetListPack, RdbType.HashListPack, RdbType.SortedSetListPack,
            RdbType.HashListPackExpiry)] RdbType type,
        [Values(Smallest - 1, Smallest, Smallest + 1, Middle)] int length, [Values] bool isShort)
    {
        using LocalExecutor node = new();
        string first = new('a', length), second = new('b', length);
        (string[] elements, string read) = type switch
        {
            RdbType.ListQuickList2 => (new[] { first, second, "z" }, "LRANGE k 0 -1"),
            RdbType.SetListPack => ([first, second, "z"], "SORT k ALPHA"),
            RdbType.HashListPack => ([first, "1", second, "2", "z", "3"], "HKEYS k"),
            RdbType.SortedSetListPack => ([first, "1", second, "2", "z", "3"], "ZRANGE k 0 -1"),
            _ => ([first, "1", "0", second, "2", "0", "z", "3", "0"], "HKEYS k"),
        };

        Assert.That(node.Run("RESTORE", "k", "0", Payload(type, Pack(elements, isShort))).AsString, Is.EqualTo("OK"));

        string[] loaded = [.. node.Run(Request.Parse(read)).Elements.Select(element => element.AsString)];
        Assert.That(loaded.Order(StringComparer.Ordinal).SequenceEqual([first, second, "z"]));
    }

    [Test]
    public void AGroupAtTheFormerVersion_RefusesIt_AsThatReleaseDoes()
    {
        using LocalExecutor node = new() { Version = GroupVersion.ShortBackLengths - 1 };
        string payload = Payload(RdbType.HashListPack, Pack(["f", new string('a', Smallest)], isShort: true));

        Assert.That(node.Run("RESTORE", "k", "0", payload).AsString, Is.EqualTo("ERR Bad data format"));
    }

    [Test]
    public void ADamagedListPack_StaysDamaged([Values(0, 7, -2, -3, -4, -5)] int position)
    {
        byte[] pack = Pack([new string('a', Smallest), ""], isShort: true);
        pack[position < 0 ? pack.Length + position : position] ^= 0x10;

        Assert.That(ListPack.TryLoad(ShortBackLengths.Widen(pack), out _), Is.False);
    }

    [Test]
    [Category("Long")]
    public void TheLargestSize_GetsTheUsualForm()
    {
        string[] elements = [new string('a', Largest), "z"];
        Assert.That(
            ShortBackLengths.Widen(Pack(elements, isShort: true)).SequenceEqual(Pack(elements, isShort: false)));
    }

    /// <summary>The short form has as many bytes as seven bits for each need.</summary>
    private static byte[] Pack(string[] elements, bool isShort)
    {
        using MemoryStream pack = new();
        pack.Write(new byte[ListPack.HeaderSize]);
        foreach (string element in elements)
        {
            int size = ListPackCodec.SizeOfBytes(element.Length);
            byte[] entry = new byte[size + ListPackCodec.BackLengthSize(size)];
            ListPackCodec.Write(entry, Encoding.ASCII.GetBytes(element).AsSpan(), size);
            bool shrinks = isShort && entry[size] == 0;
            if (shrinks)
                entry[size] = 0x7F;

            pack.Write(entry.AsSpan(..(shrinks ? ^1 : ^0)));
        }

        pack.WriteByte(ListPackCodec.End);
        byte[] bytes = pack.ToArray();
        BinaryPrimitives.WriteInt32LittleEndian(bytes, bytes.Length);
        bytes[4] = (byte)elements.Length;
        return bytes;
    }

    private static string Payload(RdbType type, byte[] pack)
    {
        using RdbOutput output = new(compress: false);
        output.Byte((byte)type);
        if (type == RdbType.ListQuickList2)
            output.Raw([1, RdbFormat.QuickListPacked]);
        else if (type == RdbType.HashListPackExpiry)
            output.Int64LittleEndian(0);

        output.String(pack);
        output.EndPayload();
        return Encoding.Latin1.GetString(output.Written);
    }
}
