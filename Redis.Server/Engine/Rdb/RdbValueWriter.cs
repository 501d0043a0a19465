using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Rdb;

/// <summary>
/// Writes values in RDB format. A large value can be written in parts, provided that it does not change meanwhile.
/// </summary>
internal sealed class RdbValueWriter(RdbDialect dialect)
{
    // Each MoveNext writes one more part of a large value; the yielded values have no meaning.
    private IEnumerator<bool>? _parts;

    /// <summary>Whether a large value is partly written.</summary>
    public bool IsUnfinished => _parts is not null;

    public RdbType TypeOf(in RedisValue value) =>
        value.Object is { } collection ? collection.Serializer.RdbTypeOf(collection, dialect) : RdbType.String;

    public void Write(in RedisValue value, RdbOutput output)
    {
        Begin(value, output);
        Continue(output, long.MaxValue);
    }

    /// <summary>
    /// Starts writing a value. A small one is written completely; a large one needs <see cref="Continue"/>.
    /// </summary>
    public void Begin(in RedisValue value, RdbOutput output)
    {
        _parts = null;
        if (value.Object is { } collection)
            _parts = collection.Serializer.WriteRdb(collection, dialect, output)?.GetEnumerator();
        else if (value.IsInteger && value.TryGetInteger(out long integer))
            output.IntegerString(integer);
        else
            output.String(value.AsSpan(default));
    }

    /// <summary>
    /// Continues the current value until it is finished or the output's total reaches <paramref name="limit"/> bytes.
    /// </summary>
    public void Continue(RdbOutput output, long limit)
    {
        while (_parts is not null && output.Count < limit)
        {
            if (!_parts.MoveNext())
                _parts = null;
        }
    }
}
