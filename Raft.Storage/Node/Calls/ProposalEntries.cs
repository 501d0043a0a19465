namespace Raft.Storage.Node;

/// <summary>Turns proposals into the bytes of log entries: adds the header, and chooses the memory.</summary>
/// <param name="replica">Supplies pooled memory, and the session of this node's proposal ids.</param>
/// <param name="poolsPayloads">Whether an entry's memory may be reused, because the state machine keeps none.</param>
internal sealed class ProposalEntries(RaftReplica<Request> replica, bool poolsPayloads)
{
    // The largest entry that is copied into a pooled block. A larger one would leave much of a block unused.
    private const int MaxCopiedBytes = PayloadBlock.StandardCapacity / 4;

    // A forwarded entry starts with a header that holds its proposal id. The header begins with these 16 bytes, which a
    // payload is very unlikely to begin with by chance.
    private static readonly byte[] ProposalHeaderPrefix =
        [0x9C, 0x52, 0x46, 0x4E, 0x41, 0x4D, 0x45, 0x31, 0xE7, 0x05, 0xB8, 0x6A, 0xC3, 0x11, 0x7D, 0xF4];

    public static ProposalHeader Header { get; } = new(ProposalHeaderPrefix);

    /// <summary>Whether a payload of this length is always copied, so that its buffer can be reused.</summary>
    public bool Copies(int length) => poolsPayloads && length <= MaxCopiedBytes;

    /// <summary>The entry for the leader's own proposal, which needs no proposal id.</summary>
    /// <param name="payload">The request's bytes. They stay unchanged, as they may be in the log already.</param>
    /// <param name="rules">Marks the entry; null leaves it unmarked.</param>
    public ReadOnlyMemory<byte> ForLocalAppend(ReadOnlyMemory<byte> payload, RefusalRules? rules)
    {
        // If a payload happens to begin like a proposal id header, the driver would strip those bytes. The driver
        // strips only one header per entry, so a real header in front protects the payload.
        bool needsHeader = payload.Span.StartsWith(ProposalHeaderPrefix);
        bool needsCopy = needsHeader || Copies(payload.Length) || rules?.Concern(payload.Span) == true;
        if (!needsCopy)
            return payload;

        Memory<byte> entry = needsHeader ? WithHeader(payload.Span) : Copy(payload.Span, headerSize: 0);
        rules?.Mark(entry.Span[^payload.Length..]);
        return entry;
    }

    public Memory<byte> WithHeader(ReadOnlySpan<byte> payload)
    {
        Memory<byte> entry = Copy(payload, Header.Size);
        Header.Write(entry.Span, replica.Session);
        return entry;
    }

    private Memory<byte> Copy(ReadOnlySpan<byte> payload, int headerSize)
    {
        int length = headerSize + payload.Length;
        Memory<byte> entry =
            Copies(payload.Length) ? replica.AllocatePayload(length) : GC.AllocateUninitializedArray<byte>(length);
        payload.CopyTo(entry.Span[headerSize..]);
        return entry;
    }
}
