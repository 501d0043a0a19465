using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Generic;

/// <summary>
/// A BY or GET pattern of SORT. "#" is the element itself. Otherwise the element replaces '*' to form a key name, and a
/// "->" suffix selects a hash field.
/// </summary>
internal sealed class SortPattern
{
    private readonly bool _isElement;
    private readonly bool _hasStar;
    private readonly byte[] _prefix = [];
    private readonly byte[] _suffix = [];
    private readonly byte[]? _field;
    private byte[] _key = [];

    public SortPattern(ReadOnlySpan<byte> text)
    {
        _isElement = text.SequenceEqual("#"u8);
        int star = text.IndexOf((byte)'*');
        _hasStar = star >= 0;
        if (!_hasStar)
            return;
        _prefix = text[..star].ToArray();
        ReadOnlySpan<byte> rest = text[(star + 1)..];
        int arrow = rest.IndexOf("->"u8);
        if (arrow >= 0 && arrow + 2 < rest.Length)
        {
            _field = rest[(arrow + 2)..].ToArray();
            rest = rest[..arrow];
        }

        _suffix = rest.ToArray();
    }

    /// <summary>Whether the pattern has no '*'. BY with such a pattern disables sorting.</summary>
    public bool IsConstant => !_hasStar;

    /// <summary>
    /// Looks up the pattern's value for an element; false if the key or field is absent or of the wrong type.
    /// </summary>
    public bool TryFind(CommandContext context, byte[] element, out PackedElement found)
    {
        found = PackedElement.FromBytes(_isElement ? element : []);
        if (!_hasStar)
            return _isElement;
        RedisValue value = context.Keyspace.Find(KeyFor(element));
        if (_field != null)
            return value.Object is HashValue hash && hash.TryGet(_field, context.Now, out found);

        // An integer is charged less than its text, and a snapshot does not keep which of the two a string is.
        bool mayBeInteger = context.Version >= GroupVersion.WholeSnapshots ? value.IsString : value.IsInteger;
        if (mayBeInteger && value.TryGetInteger(out long integer))
            found = new PackedElement(integer);
        else if (value.IsString)
            found = PackedElement.FromBytes(value.AsSpan([])); // only an integer needs scratch space
        return value.IsString;
    }

    private ReadOnlySpan<byte> KeyFor(byte[] element)
    {
        int length = _prefix.Length + element.Length + _suffix.Length;
        if (_key.Length < length)
            _key = new byte[length * 2];
        _prefix.CopyTo(_key, 0);
        element.CopyTo(_key, _prefix.Length);
        _suffix.CopyTo(_key, _prefix.Length + element.Length);
        return _key.AsSpan(0, length);
    }
}
