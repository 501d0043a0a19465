using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Rdb;

/// <summary>
/// Preserves whether a set is a listpack or a hash table, which Redis 7.0's format does not record. By default, the
/// loader chooses the encoding from the number and the lengths of the members. If that choice would be wrong for a set,
/// an empty auxiliary field is written before the set's key.
/// </summary>
internal sealed class SetEncodingField
{
    /// <summary>The limits within which an unmarked set is loaded as a listpack.</summary>
    public static readonly DataOptions DefaultLimits = new() { SetMaxListpackEntries = 128, SetMaxListpackValue = 64 };

    private bool _isNonDefault;

    /// <summary>Writes the field if the set has the non-default encoding. An intset never needs the field.</summary>
    public static void Write(SetValue set, RdbOutput output)
    {
        if (set.Integers == null && set.IsListPack != IsPackedByDefault(set))
            RdbFile.WriteField(output, RdbFile.SetEncodingFieldName, []);
    }

    /// <summary>Records that the next set has the non-default encoding.</summary>
    public void MarkNextSet() => _isNonDefault = true;

    /// <summary>Converts the set that was just read, if it was marked.</summary>
    public void ApplyTo(in RedisValue value)
    {
        if (!_isNonDefault)
            return;
        SetValue set = value.Object as SetValue
            ?? throw new RdbFormatException("The form of a set stands before another value");
        set.ToggleEncoding();
        _isNonDefault = false;
    }

    private static bool IsPackedByDefault(SetValue set)
    {
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        bool isPacked = set.Count <= DefaultLimits.SetMaxListpackEntries;
        for (int index = 0; isPacked && index < set.Count; index++)
            isPacked = set[index].AsText(scratch).Length <= DefaultLimits.SetMaxListpackValue;
        return isPacked;
    }
}
