using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>Serializes a list in the RDB format, as the RPUSH commands that rebuild it, or into a digest.</summary>
internal sealed class ListSerializer : ValueSerializer<QuickList>
{
    public static ListSerializer Instance { get; } = new();

    public override ReadOnlySpan<byte> Name => "list"u8;

    protected override RdbType TypeOf(QuickList value, RdbDialect dialect) => RdbType.ListQuickList2;

    protected override IEnumerable<bool>? Write(QuickList value, RdbDialect dialect, RdbOutput output)
    {
        output.Length((ulong)value.NodeCount);
        if (value.Head is not { Next: null } onlyNode)
            return WriteNodes(value, output);

        WriteNode(onlyNode, output);
        return null;
    }

    protected override IEnumerable<bool> Rebuild(QuickList value, byte[] key, RespWriter output) =>
        WriteList(key, (QuickList)value.Freeze(), output);

    protected override void Digest(QuickList value, RedisDigest digest)
    {
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        // 1 is Redis's type number for a list (OBJ_LIST).
        digest.Append(1);
        for (QuickListCursor cursor = value.First; cursor.IsValid; cursor = cursor.Next())
            digest.Append(cursor.Element.AsText(scratch));
    }

    private static IEnumerable<bool> WriteNodes(QuickList list, RdbOutput output)
    {
        for (QuickListNode? node = list.Head; node != null; node = node.Next)
        {
            WriteNode(node, output);
            yield return true;
        }
    }

    private static void WriteNode(QuickListNode node, RdbOutput output)
    {
        // A plain node holds one large element, which is written without a listpack around it.
        output.Length((ulong)(node.IsPlain ? RdbFormat.QuickListPlain : RdbFormat.QuickListPacked));
        if (node.IsPlain)
            output.Element(node.Elements[node.Elements.First]);
        else
            output.String(node.Elements.Bytes);
    }

    private static IEnumerable<bool> WriteList(byte[] key, QuickList list, RespWriter output)
    {
        ValueCommands.Delete(key, output);
        for (QuickListCursor cursor = list.First; cursor.IsValid;)
        {
            int headerOffset = output.BeginDeferred();
            output.BulkString("RPUSH"u8);
            output.BulkString(key);
            int words = 2;
            int limit = output.Length + ValueCommands.PieceBytes; // the key alone may fill a piece
            for (; cursor.IsValid && output.Length < limit; cursor = cursor.Next(), words++)
                output.BulkString(cursor.Element);

            output.EndDeferred(headerOffset, '*', words);
            yield return true;
        }
    }
}
