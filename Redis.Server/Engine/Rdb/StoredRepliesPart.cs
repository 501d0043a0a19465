using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Rdb;

/// <summary>
/// Restores from a snapshot the replies that are stored for RAFT.ONCE. The snapshot has one auxiliary RDB field per
/// block of replies. <see cref="Save"/> is empty because the replies may take gigabytes: <see cref="SnapshotView"/>
/// writes them incrementally after the keys instead.
/// </summary>
internal sealed class StoredRepliesPart(Databases databases) : ISnapshotPart
{
    public static ReadOnlySpan<byte> Field => "raft-once"u8;

    public bool IsUserData => true;

    public void Save(RdbExtras extras)
    {
    }

    public void Restore(RdbExtras extras)
    {
        databases.StoredReplies.Clear();
        foreach ((byte[] name, byte[] value) in extras)
        {
            if (name.AsSpan().SequenceEqual(Field) && !databases.StoredReplies.TryLoad(value))
                throw new FormatException("the answers to requests with a token cannot be read");
        }

        databases.StoredReplies.StopCountingExpired(databases.Now);
    }
}
