using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>
/// Hashes all data in one blocking pass, so that a debugging command can compare nodes. This server's own
/// <see cref="Digest"/> covers more than Redis's does, such as expiry times and consumer groups.
/// </summary>
internal static class KeyspaceDigests
{
    extension(Digest)
    {
        /// <summary>Computes the digest of all databases. Replicas with the same data get the same digest.</summary>
        public static Digest Of(Databases databases)
        {
            Digest all = default;
            foreach (Keyspace keyspace in databases.Used)
            {
                Digest one = Of(keyspace);

                // Include the database number, so that it matters in which database a key is. Empty databases add
                // nothing.
                if (keyspace.Number > 0 && keyspace.Count > 0)
                    one.Add(keyspace.Number);
                all.AddUnordered(one);
            }

            // The replies that are stored for RAFT.ONCE are replicated state too.
            databases.StoredReplies.AddTo(ref all, databases.Now);
            return all;
        }

        /// <summary>The digest of keys, values and expiry times, independent of order and encodings.</summary>
        public static Digest Of(Keyspace keyspace)
        {
            Digest all = default;
            for (int i = 0; i < keyspace.Count; i++)
            {
                Digest one = default;
                one.Add(keyspace.KeyAt(i));
                keyspace.ValueAt(i).AddTo(ref one);
                one.Add(keyspace.ExpiryAt(i));
                all.AddUnordered(one);
            }

            return all;
        }
    }
}

/// <summary>
/// Computes the <see cref="RedisDigest"/> of DEBUG DIGEST and DIGEST-VALUE, which equals that of a Redis with the same
/// data. It covers whether a key expires, but not when.
/// </summary>
internal static class KeyspaceRedisDigests
{
    extension(RedisDigest)
    {
        /// <summary>Computes the digest of all databases.</summary>
        public static RedisDigest Of(Databases databases)
        {
            RedisDigest all = new();
            foreach (Keyspace keyspace in databases.Used)
            {
                if (keyspace.Count > 0)
                    all.Append(keyspace.Number);

                for (int i = 0; i < keyspace.Count; i++)
                {
                    RedisDigest one = new();
                    one.Append(keyspace.KeyAt(i));
                    one.Append(keyspace.ValueAt(i), keyspace.ExpiryAt(i) >= 0);
                    all.Add(one);
                }
            }

            return all;
        }

        /// <summary>Computes the digest of one key's value; all zeros if the key is absent.</summary>
        public static RedisDigest Of(Keyspace keyspace, ReadOnlySpan<byte> key)
        {
            RedisDigest digest = new();
            RedisValue value = keyspace.Peek(key);
            if (!value.IsNone)
                digest.Append(value, keyspace.ExpiryOf(key) >= 0);

            return digest;
        }
    }
}
