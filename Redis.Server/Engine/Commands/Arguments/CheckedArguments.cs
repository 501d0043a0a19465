using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Commands;

/// <summary>Turns an argument into a number or a key's value, or else replies with Redis's error.</summary>
internal static class CheckedArguments
{
    /// <summary>
    /// Looks up the collection at <paramref name="key"/> for reading; the value is null if the key is absent. If the
    /// key has another type, replies WRONGTYPE and returns false.
    /// </summary>
    public static bool TryRead<T>(this CommandContext context, ReadOnlySpan<byte> key, out T? value)
        where T : RedisObject
    {
        RedisValue found = context.Keyspace.Find(key);
        value = found.Object as T;
        return value != null || context.IsAbsentElseWrongType(found);
    }

    /// <summary>As <see cref="TryRead{T}"/>, for changing the value in place.</summary>
    public static bool TryWrite<T>(this CommandContext context, ReadOnlySpan<byte> key, out T? value)
        where T : RedisObject
    {
        RedisValue found = context.Keyspace.FindForWrite(key);
        value = found.Object as T;
        return value != null || context.IsAbsentElseWrongType(found);
    }

    /// <summary>
    /// Looks up the string at <paramref name="key"/> for reading; the value is none if the key is absent. If the key
    /// has another type, replies WRONGTYPE and returns false.
    /// </summary>
    public static bool TryReadString(this CommandContext context, ReadOnlySpan<byte> key, out RedisValue value)
    {
        value = context.Keyspace.Find(key);
        return value.IsString || context.IsAbsentElseWrongType(value);
    }

    /// <summary>
    /// Like <see cref="TryReadString"/>, for a write. Pass <paramref name="entry"/>, the key's position in the key
    /// table, to <see cref="Store.Keyspace.Store"/> to avoid a second lookup.
    /// </summary>
    public static bool TryWriteString(
        this CommandContext context, ReadOnlySpan<byte> key, out RedisValue value, out int entry)
    {
        value = context.Keyspace.FindForWrite(key, out entry);
        return value.IsString || context.IsAbsentElseWrongType(value);
    }

    /// <summary>Parses an integer argument. Returns false after replying with an error.</summary>
    public static bool TryInteger(this CommandContext context, ReadOnlySpan<byte> argument, out long value)
    {
        if (Numbers.TryParseInteger(argument, out value))
            return true;
        context.Reply.Error(Errors.NotInteger);
        return false;
    }

    /// <summary>
    /// Parses an integer argument within bounds. Returns false after replying with <paramref name="error"/>, or with
    /// Redis's standard error if none is given.
    /// </summary>
    public static bool TryInteger(
        this CommandContext context, ReadOnlySpan<byte> argument, long min, long max, out long value,
        ReadOnlySpan<byte> error = default)
    {
        if (Numbers.TryParseInteger(argument, out value) && value >= min && value <= max)
            return true;
        context.Reply.Error(error.IsEmpty ? Errors.NotInteger : error);
        return false;
    }

    /// <summary>Parses a double argument (infinities allowed). Returns false after replying with an error.</summary>
    public static bool TryDouble(this CommandContext context, ReadOnlySpan<byte> argument, out double value)
    {
        if (Numbers.TryParseDouble(argument, out value))
            return true;
        context.Reply.Error(Errors.NotFloat);
        return false;
    }

    /// <summary>
    /// For a value that lacks the expected type: returns true if the key is absent, and otherwise replies WRONGTYPE.
    /// </summary>
    private static bool IsAbsentElseWrongType(this CommandContext context, in RedisValue found)
    {
        if (found.IsNone)
            return true;
        context.Reply.Error(Errors.WrongType);
        return false;
    }
}
