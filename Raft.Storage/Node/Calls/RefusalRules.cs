namespace Raft.Storage.Node;

/// <summary>
/// Marks the entries whose refusal is remembered by its token, or is undone. Both rules begin with protocol 9. An
/// entry of an older log has no mark, and is refused as it was then.
/// </summary>
/// <remarks>
/// The members' builds may disagree on whether the state is immutable. So the leader decides when it appends an entry,
/// and all members and replays follow the entry.
/// </remarks>
/// <param name="undoesCommands">Whether the state machine is typed, and its state is immutable.</param>
internal sealed class RefusalRules(bool undoesCommands)
{
    /// <summary>The bit of a typed command's first byte that is set if a refusal undoes the command.</summary>
    public const byte Undoable = 0x80;

    /// <summary>Whether <see cref="Mark"/> may change a proposal.</summary>
    public bool Concern(ReadOnlySpan<byte> proposal) => undoesCommands || TokenEntry.HasToken(proposal);

    /// <summary>Marks a proposal in place. It has no proposal id, but may have a token.</summary>
    public void Mark(Span<byte> proposal)
    {
        if (TokenEntry.HasToken(proposal))
            TokenEntry.MarkAsRememberingRefusal(proposal);

        int length = TokenEntry.PayloadLength(proposal);
        if (undoesCommands && length > 0)
            proposal[^length] |= Undoable;
    }
}
