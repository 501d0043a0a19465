namespace Raft.Storage.LowLevel;

/// <summary>
/// One of the commands that share a log entry, or the whole entry. It names what a member is stuck in, or what an
/// operator skips.
/// </summary>
/// <param name="index">The entry's index.</param>
/// <param name="ordinal">The command's place in the entry, from 0 to 254; or <see cref="Whole"/>.</param>
internal sealed class EntryPart(long index, int ordinal)
{
    /// <summary>The ordinal that stands for all commands of the entry.</summary>
    public const int Whole = 255;

    private const int OrdinalBits = 8;
    private const int OrdinalMask = (1 << OrdinalBits) - 1;

    /// <summary>The entry's index.</summary>
    public long Index => index;

    /// <summary>The command's place in the entry, or <see cref="Whole"/>.</summary>
    public int Ordinal => ordinal;

    /// <summary>
    /// The index times 256, plus the ordinal, so that positions compare in log order. In entry 2, command 1 has the
    /// position 513, and the whole entry ranges from 512 (<c>Start</c>) to 767. 0 stands for no part.
    /// </summary>
    internal long Position => PositionOf(index, ordinal);

    /// <summary>The position of the first command that this includes.</summary>
    internal long Start => PositionOf(index, ordinal == Whole ? 0 : ordinal);

    internal static long PositionOf(long index, int ordinal) => (index << OrdinalBits) + ordinal;

    internal static long IndexOf(long position) => position >> OrdinalBits;

    internal static EntryPart? At(long position) =>
        position == 0 ? null : new EntryPart(IndexOf(position), (int)(position & OrdinalMask));

    internal bool Includes(long position) => position >= Start && position <= Position;
}
