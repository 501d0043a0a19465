using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// Serializes sorted sets as RDB, as ZADD commands, and into a digest of the data set. For a listpack, Rebuild writes
/// nothing, and leaves the set to its caller.
/// </summary>
internal sealed class SortedSetSerializer : ValueSerializer<SortedSetValue>
{
    public static SortedSetSerializer Instance { get; } = new();

    public override ReadOnlySpan<byte> Name => "zset"u8;

    protected override RdbType TypeOf(SortedSetValue value, RdbDialect dialect) =>
        value.Packed != null ? RdbType.SortedSetListPack : RdbType.SortedSet2;

    protected override IEnumerable<bool>? Write(SortedSetValue value, RdbDialect dialect, RdbOutput output)
    {
        if (value.Packed is { } pack)
        {
            output.String(pack.Bytes);
            return null;
        }

        output.Length((ulong)value.Count);

        // DUMP must produce the same bytes as Redis, which writes the highest score first.
        return dialect.IsDump ? WriteFromHighest(value.Table!, output) : WriteMembers(value.Table!.Members, output);
    }

    protected override IEnumerable<bool>? Rebuild(SortedSetValue value, byte[] key, RespWriter output)
    {
        if (value.Table?.Freeze().Members is not { } members)
            return null;

        return ValueCommands.WriteMembers(key, "ZADD", members.Count, argumentsPerMember: 2, next =>
        {
            output.BulkDouble(members.ValueAt(next));
            output.BulkString(members.KeyAt(next));
            members.MarkRead(next + 1); // a frozen copy may free what has been read
        }, output);
    }

    protected override void Digest(SortedSetValue value, RedisDigest digest)
    {
        Span<byte> text = stackalloc byte[32];
        // 3 is Redis's type number for a sorted set (OBJ_ZSET).
        digest.Append(3);
        SortedSetCursor cursor = value.Count == 0 ? default : value.Seek(0);
        for (int left = value.Count; left > 0; left--, cursor.MoveNext())
        {
            RedisDigest member = new();
            member.Append(cursor.Member.AsText(text));

            // Unlike its replies, Redis 8.8's digest has no special form for integers: 100000000 is "1e+8".
            int length = double.IsFinite(cursor.Score) && cursor.Score != 0
                ? ShortDouble.Format(cursor.Score, text) : Numbers.FormatDouble17Digits(cursor.Score, text);
            member.Append(text[..length]);
            // Unlike Append, Add is independent of the order of the calls.
            digest.Add(member);
        }
    }

    private static IEnumerable<bool> WriteMembers(ElementTable<double> members, RdbOutput output)
    {
        for (int next = 0; next < members.Count; next++)
        {
            output.String(members.KeyAt(next));
            output.Double(members.ValueAt(next));
            members.MarkRead(next + 1); // a frozen copy may free what has been read
            yield return true;
        }
    }

    private static IEnumerable<bool> WriteFromHighest(SortedSetTable table, RdbOutput output)
    {
        ScoreTreeCursor cursor = table.Count == 0 ? default : table.Order.Seek(table.Count - 1);
        for (int left = table.Count; left > 0; left--, cursor.MovePrevious())
        {
            output.String(cursor.Member);
            output.Double(cursor.Score);
            yield return true;
        }
    }
}
