namespace Redis.Server.Engine.Values;

/// <summary>
/// A copy-on-write view of a long string for a snapshot. It shares the key's live buffer, which it divides into pieces
/// of 64 KiB. The snapshot reads the pieces in order (<see cref="Take"/>). Just before a write modifies a piece that is
/// still unread, that piece is copied (<see cref="Save"/>).
/// </summary>
internal sealed class FrozenString(byte[] bytes, int length)
{
    /// <summary>
    /// Only strings longer than this get a copy-on-write view. SET never reuses the buffer of such a string for another
    /// value, because a view may share that buffer.
    /// </summary>
    public const int MinLength = 256 * 1024;

    private const int PieceLength = 64 * 1024;

    // The original content of modified pieces, by piece number.
    private readonly Dictionary<int, byte[]> _savedPieces = [];

    // The number of the first piece that the snapshot has not read.
    private int _nextPiece;

    public int Length => length;

    public bool IsFinished => (long)_nextPiece * PieceLength >= length;

    public bool SharesBuffer(ReadOnlySpan<byte> buffer) => buffer == bytes;

    /// <summary>
    /// Copies the pieces of a range that is about to be modified, unless they are already taken or copied.
    /// </summary>
    public void Save(int start, int count)
    {
        int last = Math.Min(start + count, length) - 1;
        for (int piece = Math.Max(start / PieceLength, _nextPiece); piece <= last / PieceLength; piece++)
        {
            if (!_savedPieces.ContainsKey(piece))
                _savedPieces.Add(piece, Piece(piece).ToArray());
        }
    }

    /// <summary>Returns the next piece with its content from when the snapshot began.</summary>
    public ReadOnlySpan<byte> Take()
    {
        bool wasSaved = _savedPieces.Remove(_nextPiece, out byte[]? saved);
        ReadOnlySpan<byte> piece = wasSaved ? saved : Piece(_nextPiece);
        _nextPiece++;
        return piece;
    }

    private ReadOnlySpan<byte> Piece(int number) =>
        bytes.AsSpan(number * PieceLength, Math.Min(PieceLength, length - (number * PieceLength)));
}
