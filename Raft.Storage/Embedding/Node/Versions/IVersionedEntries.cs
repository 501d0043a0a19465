namespace Raft.Storage.Node;

/// <summary>
/// A state machine whose entries may have an encoding that earlier releases of this library cannot read. During a
/// rolling upgrade, the node checks each proposal with ProtocolOf. If the entry is too new, the node waits for the
/// upgrade or calls Downgrade. Thread-safe.
/// </summary>
internal interface IVersionedEntries
{
    /// <summary>The protocol that all members must speak before this entry is proposed; 0 if any will do.</summary>
    int ProtocolOf(ReadOnlySpan<byte> payload);

    /// <summary>Encodes an entry again, for a cluster that has turned out to have an older protocol.</summary>
    /// <exception cref="System.Runtime.Serialization.SerializationException">That protocol would lose data.</exception>
    byte[] Downgrade(ReadOnlyMemory<byte> payload, int protocol);
}
