namespace Redis.Server.Engine;

/// <summary>
/// A copy-on-write view of a long string for a snapshot. It shares the live buffer and saves a piece just before that
/// is modified, so a write copies only the pieces that it touches.
/// </summary>
internal sealed class FrozenString(byte[] bytes, int length)
{
    /// <summary>Longer strings are written in pieces, and are never overwritten by another value.</summary>
    public const int MinLength = 256 * 1024;

    private const int PieceLength = 64 * 1024;

    private readonly Dictionary<int, byte[]> _saved = [];
    private int _next;

    public int Length => length;

    /// <summary>Whether all pieces have been taken.</summary>
    public bool IsFinished => (long)_next * PieceLength >= length;

    /// <summary>Whether this view shares the given buffer.</summary>
    public bool IsIn(Span<byte> buffer) => bytes.AsSpan() == buffer;

    /// <summary>Saves the unwritten pieces in a range that is about to be modified.</summary>
    public void Save(int start, int count)
    {
        int last = Math.Min(start + count, length) - 1;
        for (int piece = Math.Max(start / PieceLength, _next); piece <= last / PieceLength; piece++)
        {
            if (!_saved.ContainsKey(piece))
                _saved.Add(piece, Piece(piece).ToArray());
        }
    }

    /// <summary>Returns the next piece with its content from when the snapshot began.</summary>
    public ReadOnlySpan<byte> Take() => _saved.Remove(_next, out byte[]? saved) ? Taken(saved) : Taken(Piece(_next));

    private ReadOnlySpan<byte> Taken(ReadOnlySpan<byte> piece)
    {
        _next++;
        return piece;
    }

    private ReadOnlySpan<byte> Piece(int number) =>
        bytes.AsSpan(number * PieceLength, Math.Min(PieceLength, length - (number * PieceLength)));
}
