using System.Collections;
using System.Text;

namespace Redis.Server.Engine.Formats;

/// <summary>
/// The content of an RDB file other than keys: auxiliary fields, which Redis ignores if it does not know them, and
/// function libraries, which Redis loads.
/// </summary>
internal sealed class RdbExtras : IEnumerable<KeyValuePair<byte[], byte[]>>
{
    private readonly List<KeyValuePair<byte[], byte[]>> _fields = [];

    public List<byte[]> Functions { get; } = [];

    public void Add(KeyValuePair<byte[], byte[]> field) => _fields.Add(field);

    /// <summary>Adds an auxiliary field. Its name starts with "raft-", so that it cannot clash with Redis's.</summary>
    public void Add(string name, byte[] value) => Add(new(Encoding.ASCII.GetBytes(name), value));

    /// <summary>The value of a field, or null when there is none.</summary>
    public byte[]? Find(string name)
    {
        byte[] wanted = Encoding.ASCII.GetBytes(name);
        foreach ((byte[] key, byte[] value) in _fields)
        {
            if (key.AsSpan().SequenceEqual(wanted))
                return value;
        }

        return null;
    }

    /// <summary>A copy that has only the function libraries.</summary>
    public RdbExtras WithoutFields()
    {
        RdbExtras kept = [];
        kept.Functions.AddRange(Functions);
        return kept;
    }

    public IEnumerator<KeyValuePair<byte[], byte[]>> GetEnumerator() => _fields.GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();
}
