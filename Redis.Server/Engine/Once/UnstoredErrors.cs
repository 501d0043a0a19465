namespace Redis.Server.Engine.Once;

/// <summary>
/// The errors, such as OOM, with which this node has lately ended requests that have a token. They are no stored
/// replies, because a retry may succeed. No entry reads them, so a node may lack any. Apply thread only.
/// </summary>
internal sealed class UnstoredErrors
{
    public const int Capacity = 16 * 1024;

    private const int MaxErrorBytes = 512;

    private readonly Dictionary<ulong, byte[]> _byTokenHash = [];
    private readonly Queue<ulong> _oldestFirst = new();
    private byte[] _last = []; // most errors repeat, and share this array

    /// <param name="tokenHash">The SipHash of the token.</param>
    /// <param name="error">The text, without "-" and CRLF.</param>
    public void Add(ulong tokenHash, ReadOnlySpan<byte> error)
    {
        // After another error, such as MOVED, a node may itself send the request again.
        bool endsRequest = error.StartsWith("OOM "u8) || error.StartsWith("NOSCRIPT "u8)
            || error.StartsWith("READONLY "u8) || error.StartsWith("NOPERM "u8);
        if (!endsRequest || error.Length > MaxErrorBytes)
            return;

        if (!error.SequenceEqual(_last))
            _last = error.ToArray();

        if (!_byTokenHash.ContainsKey(tokenHash))
        {
            if (_oldestFirst.Count == Capacity)
                _byTokenHash.Remove(_oldestFirst.Dequeue());

            _oldestFirst.Enqueue(tokenHash);
        }

        _byTokenHash[tokenHash] = _last;
    }

    public byte[]? Find(ulong tokenHash) => _byTokenHash.GetValueOrDefault(tokenHash);
}
