using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Rdb;

/// <summary>
/// Inserts the keys of an RDB file into their keyspaces, preserving their order. An implementation may insert them in
/// the background, so a duplicate key may be reported only by a later call.
/// </summary>
internal interface IKeyLoader : IDisposable
{
    /// <summary>Adds the next key. An expiry or a <see cref="KeyEntry.Usage"/> of -1 means none.</summary>
    /// <exception cref="Formats.RdbFormatException">This key or an earlier one is a duplicate.</exception>
    void Add(Keyspace keyspace, byte[] key, in RedisValue value, long expiry, int usage);

    /// <summary>Waits until all keys have been inserted.</summary>
    /// <exception cref="Formats.RdbFormatException">A key is a duplicate.</exception>
    void Finish();
}

/// <summary>Inserts each key immediately, on the calling thread.</summary>
internal sealed class DirectKeyLoader : IKeyLoader
{
    public void Add(Keyspace keyspace, byte[] key, in RedisValue value, long expiry, int usage)
    {
        if (!keyspace.TryLoad(key, value, expiry, usage))
            throw RdbReader.DuplicateKeyError(key, keyspace.Number);
    }

    public void Finish()
    {
    }

    public void Dispose()
    {
    }
}
