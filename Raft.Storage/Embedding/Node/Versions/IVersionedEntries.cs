namespace Raft.Storage.Node;

/// <summary>A state machine whose entries have forms that older members cannot read. Thread-safe.</summary>
internal interface IVersionedEntries
{
    /// <summary>The protocol that all members must speak before this entry is proposed.</summary>
    int ProtocolOf(ReadOnlySpan<byte> payload);

    /// <summary>Encodes an entry again, for a cluster that has turned out to have an older protocol.</summary>
    /// <exception cref="System.Runtime.Serialization.SerializationException">That protocol would lose data.</exception>
    byte[] Downgrade(ReadOnlyMemory<byte> payload, int protocol);
}
