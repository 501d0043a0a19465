using Raft.Storage.Serialization;

namespace Raft.Storage;

/// <summary>
/// Names a table of a <see cref="RaftStore"/>, and the type of its values. It holds no data, so keep it in a static
/// field. A table needs no creation, and its keys are strings in ordinal order.
/// </summary>
/// <typeparam name="T">The type of the values. They are stored serialized, so each read returns a copy.</typeparam>
public sealed class RaftTable<T>
{
    /// <summary>Names a table.</summary>
    /// <param name="name">
    /// Identifies the stored data. The empty name is that of the items which a <see cref="RaftDictionary{TValue}"/> has
    /// stored in the same cluster.
    /// </param>
    /// <exception cref="ArgumentException">The name has a null character, or is not valid Unicode.</exception>
    public RaftTable(string name)
    {
        ArgumentNullException.ThrowIfNull(name);
        if (name.Contains('\0'))
            throw new ArgumentException("The name of a table cannot have a null character.", nameof(name));

        _ = StrictUtf8.Encoding.GetByteCount(name);
        Name = name;
    }

    /// <summary>The table's name.</summary>
    public string Name { get; }
}
