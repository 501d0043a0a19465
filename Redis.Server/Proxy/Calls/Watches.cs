using static System.Text.Encoding;

namespace Redis.Server.Proxy;

/// <summary>
/// The WATCH requests that the client has the replies to, each with the position from which its node has watched.
/// Another node can watch from there too, so a move does not abort the transaction.
/// </summary>
internal sealed class Watches
{
    // A repeated request adds nothing, so these are no more than the node keeps.
    private readonly Dictionary<(string Request, string Database), string> _confirmed = [];

    public bool IsEmpty => _confirmed.Count == 0;

    public static bool AreEndedBy(in Call call) => call.Verb is Verb.Exec or Verb.Discard or Verb.Unwatch or Verb.Reset;

    public void Add(ReadOnlySpan<byte> request, byte[] database, ReadOnlySpan<byte> reply) =>
        _confirmed.TryAdd((Latin1.GetString(request), Latin1.GetString(database)),
            Latin1.GetString(reply["+OK".Length..^2]).Trim());

    public void Clear() => _confirmed.Clear();

    /// <summary>Leaves the link in a mode that the caller must end.</summary>
    public void Restore(byte[] presentDatabase, CallQueue calls, ILink node)
    {
        foreach (((string text, string select), string position) in _confirmed)
        {
            (byte[] request, byte[] database) = (Latin1.GetBytes(text), Latin1.GetBytes(select));
            bool isElsewhere = !database.AsSpan().SequenceEqual(presentDatabase);
            byte[] mode = Frames.Request(ProxyProtocol.AsOfCommand, "AT", position);
            foreach (byte[] next in isElsewhere ? [database, mode, request, presentDatabase] : new[] { mode, request })
            {
                node.Send(next);
                calls.Expect(Purpose.CarriedWatch);
            }
        }
    }
}
