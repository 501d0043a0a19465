using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>Writes a set in RDB format, as the SADD commands that recreate it, or into DEBUG DIGEST.</summary>
internal sealed class SetSerializer : ValueSerializer<SetValue>
{
    public static SetSerializer Instance { get; } = new();

    public override ReadOnlySpan<byte> Name => "set"u8;

    protected override RdbType TypeOf(SetValue value, RdbDialect dialect) =>
        value.Integers != null ? RdbType.SetIntSet : RdbType.Set;

    protected override IEnumerable<bool>? Write(SetValue value, RdbDialect dialect, RdbOutput output)
    {
        if (value.Integers is { } integers)
        {
            output.String(integers.Bytes);
            return null;
        }

        output.Length((ulong)value.Count);
        if (!value.IsListPack)
            return WriteMembers(value, output);

        for (int next = 0; next < value.Count; next++)
            output.Element(value[next]);

        return null;
    }

    protected override IEnumerable<bool> Rebuild(SetValue value, byte[] key, RespWriter output)
    {
        // Use a copy-on-write copy, because the set may change between the steps of the enumeration.
        SetValue set = (SetValue)value.Freeze();
        return ValueCommands.WriteMembers(key, "SADD", set.Count, argumentsPerMember: 1, next =>
        {
            output.BulkString(set[next]);
            set.MarkRead(next + 1); // a frozen copy need no longer keep the members up to this one
        }, output);
    }

    protected override void Digest(SetValue value, RedisDigest digest)
    {
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        // 2 is Redis's type number for a set (OBJ_SET).
        digest.Append(2);
        for (int i = 0; i < value.Count; i++)
            digest.Add(value[i].AsText(scratch)); // unlike Append, Add ignores the order
    }

    private static IEnumerable<bool> WriteMembers(SetValue set, RdbOutput output)
    {
        for (int next = 0; next < set.Count; next++)
        {
            output.Element(set[next]);
            set.MarkRead(next + 1); // a frozen copy need no longer keep the members up to this one
            yield return true;
        }
    }
}
