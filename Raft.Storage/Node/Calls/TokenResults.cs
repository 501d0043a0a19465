namespace Raft.Storage.Node;

/// <summary>
/// Stores the result or the refusal of each entry with an idempotency token, so that a retry gets the same. They expire
/// after ten minutes, measured by entry timestamps, so all nodes agree on whether an entry is a retry. Used only by the
/// apply loop.
/// </summary>
internal sealed class TokenResults<TResult>(IResultFormat<TResult>? format)
{
    private const long RetentionMilliseconds = 10 * 60 * 1000;
    private const int KeptCapacity = 64;

    private readonly Dictionary<Guid, TokenOutcome> _results = [];
    private readonly Queue<(Guid Token, long Until)> _order = new();

    /// <summary>
    /// Drops expired outcomes, then looks up that of an earlier entry with this token. <paramref name="now"/> is the
    /// timestamp of the entry being applied.
    /// </summary>
    public TokenOutcome? Find(Guid token, long now)
    {
        Expire(now);
        return _results.TryGetValue(token, out TokenOutcome outcome) ? outcome : null;
    }

    /// <summary>Identifies the command of an entry, whose header has been removed.</summary>
    public Fingerprint FingerprintOf(ReadOnlyMemory<byte> payload) =>
        format is INodeBound<TResult> typed ? typed.FingerprintOf(payload) : Fingerprint.Of(payload.Span);

    public TResult? Decode(TokenOutcome result) => format is null ? default : format.Read(result.Bytes);

    /// <summary>Drops the results that have expired by an entry's timestamp, and the capacity that they took.</summary>
    public void Expire(long now)
    {
        while (_order.TryPeek(out (Guid Token, long Until) first) && first.Until <= now)
            _results.Remove(_order.Dequeue().Token);

        if (_order.Capacity > Math.Max(KeptCapacity, 4L * _order.Count))
        {
            _order.TrimExcess();
            _results.TrimExcess();
        }
    }

    public TokenOutcome Encode(TResult result)
    {
        if (format is null)
        {
            throw new InvalidOperationException(
                $"An entry has a token, and the state machine does not implement IResultFormat<{typeof(TResult).Name}>.");
        }

        return new TokenOutcome(format.Write(result));
    }

    public void Add(Guid token, long now, TokenOutcome outcome)
    {
        _results.Add(token, outcome);
        _order.Enqueue((token, now + RetentionMilliseconds));
    }

    public bool Contains(Guid token) => _results.ContainsKey(token);

    public bool HasResults => _order.Count > 0;

    /// <summary>
    /// Returns a function that writes the results, as they are now, to a snapshot. The function may run on any thread.
    /// </summary>
    public Action<Stream> Capture()
    {
        (Guid Token, long Until, TokenOutcome Outcome)[] all =
            [.. _order.Select(one => (one.Token, one.Until, _results[one.Token]))];
        return stream =>
        {
            using BinaryWriter writer = new(stream, System.Text.Encoding.UTF8, leaveOpen: true);
            writer.Write(all.Length);
            foreach ((Guid token, long until, TokenOutcome outcome) in all)
            {
                writer.Write(token.ToByteArray());
                writer.Write(until);
                writer.Write(outcome.IsRefusal ? ~outcome.Bytes.Length : outcome.Bytes.Length);
                writer.Write(outcome.Bytes);
                outcome.Command.Write(writer);
            }
        };
    }

    /// <summary>
    /// Replaces the results with those read from a verified snapshot. Pass null if the snapshot has no results.
    /// </summary>
    public void Restore(Stream? written, bool hasFingerprints)
    {
        _results.Clear();
        _order.Clear();
        if (written is null)
            return;

        using BinaryReader reader = new(written, System.Text.Encoding.UTF8, leaveOpen: true);
        // Each item is the token (16 bytes), its expiry time, the outcome's length, the outcome and any
        // fingerprint. The length of a refusal has its bits inverted.
        for (int left = reader.ReadInt32(); left > 0; left--)
        {
            Guid token = new(reader.ReadBytes(16));
            _order.Enqueue((token, reader.ReadInt64()));
            int length = reader.ReadInt32();
            bool isRefusal = length < 0;
            TokenOutcome outcome = new(reader.ReadBytes(isRefusal ? ~length : length), isRefusal);
            _results.Add(token, hasFingerprints ? outcome with { Command = Fingerprint.Read(reader) } : outcome);
        }
    }
}
