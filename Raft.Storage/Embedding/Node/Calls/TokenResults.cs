using System.Diagnostics.CodeAnalysis;

namespace Raft.Storage.Node;

/// <summary>
/// Stores the result of each entry with an idempotency token, so that a retry gets the same result. Results expire
/// after ten minutes, measured by entry timestamps, so all nodes agree on whether an entry is a retry. Used only by the
/// apply loop.
/// </summary>
internal sealed class TokenResults<TResult>(IResultFormat<TResult>? format)
{
    private const long RetentionMilliseconds = 10 * 60 * 1000;
    private const int KeptCapacity = 64;

    private readonly Dictionary<Guid, byte[]> _results = [];
    private readonly Queue<(Guid Token, long Until)> _order = new();

    /// <summary>
    /// Drops expired results, then looks up the result of an earlier entry with this token. <paramref name="now"/> is
    /// the timestamp of the entry being applied.
    /// </summary>
    public bool TryFind(Guid token, long now, [MaybeNullWhen(false)] out TResult result)
    {
        Expire(now);

        bool isKnown = _results.TryGetValue(token, out byte[]? bytes);
        result = isKnown && format is not null ? format.Read(bytes) : default;
        return isKnown;
    }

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

    /// <summary>Serializes and stores the result of an entry with a token.</summary>
    /// <returns>The serialized result.</returns>
    public byte[] Add(Guid token, long now, TResult result)
    {
        if (format is null)
        {
            throw new InvalidOperationException(
                $"An entry has a token, and the state machine does not implement IResultFormat<{typeof(TResult).Name}>.");
        }

        byte[] encoded = format.Write(result);
        AddEncoded(token, now, encoded);
        return encoded;
    }

    public void AddEncoded(Guid token, long now, byte[] result)
    {
        _results.Add(token, result);
        _order.Enqueue((token, now + RetentionMilliseconds));
    }

    public bool Contains(Guid token) => _results.ContainsKey(token);

    public bool HasResults => _order.Count > 0;

    /// <summary>
    /// Returns a function that writes the results, as they are now, to a snapshot. The function may run on any thread.
    /// </summary>
    public Action<Stream> Capture()
    {
        (Guid Token, long Until, byte[] Result)[] all =
            [.. _order.Select(one => (one.Token, one.Until, _results[one.Token]))];
        return stream =>
        {
            using BinaryWriter writer = new(stream, System.Text.Encoding.UTF8, leaveOpen: true);
            writer.Write(all.Length);
            foreach ((Guid token, long until, byte[] result) in all)
            {
                writer.Write(token.ToByteArray());
                writer.Write(until);
                writer.Write(result.Length);
                writer.Write(result);
            }
        };
    }

    /// <summary>
    /// Replaces the results with those read from a verified snapshot. Pass null if the snapshot has no results.
    /// </summary>
    public void Restore(Stream? written)
    {
        _results.Clear();
        _order.Clear();
        if (written is null)
            return;

        using BinaryReader reader = new(written, System.Text.Encoding.UTF8, leaveOpen: true);
        // Each item is the token (16 bytes), its expiry time, the result's length and the result.
        for (int left = reader.ReadInt32(); left > 0; left--)
        {
            Guid token = new(reader.ReadBytes(16));
            _order.Enqueue((token, reader.ReadInt64()));
            _results.Add(token, reader.ReadBytes(reader.ReadInt32()));
        }
    }
}
