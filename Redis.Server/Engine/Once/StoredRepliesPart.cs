namespace Redis.Server.Engine;

/// <summary>
/// Restores the stored RAFT.ONCE replies from a snapshot, which has one field per block. <see cref="Save"/> is empty
/// because the replies may take gigabytes: <see cref="SnapshotView"/> writes them incrementally after the keys.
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
    }
}
