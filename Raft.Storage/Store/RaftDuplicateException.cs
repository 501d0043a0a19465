namespace Raft.Storage;

/// <summary>
/// A write would give two rows the same key in a unique index, and was not done. Or a look-up has found several such
/// rows, which are older than the index or were written by a build without it.
/// </summary>
public sealed class RaftDuplicateException : InvalidOperationException
{
    internal RaftDuplicateException(string message, string index, string indexKey, IReadOnlyList<string> keys)
        : base(message)
    {
        Index = index;
        IndexKey = indexKey;
        Keys = keys;
    }

    /// <summary>The name of the index.</summary>
    public string Index { get; }

    /// <summary>The key in the index.</summary>
    public string IndexKey { get; }

    /// <summary>The keys of the rows that have it already, or of the first ten.</summary>
    public IReadOnlyList<string> Keys { get; }
}
