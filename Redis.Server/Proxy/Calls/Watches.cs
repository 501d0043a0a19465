using System.Text;

namespace Redis.Server.Proxy;

/// <summary>
/// The WATCH requests that the client has the replies to, each with the position from which its node has watched.
/// Another node can watch from there too, so a move does not abort the transaction.
/// </summary>
internal sealed class Watches
{
    private readonly List<(byte[] Request, byte[] Database, string Position)> _confirmed = [];

    public bool IsEmpty => _confirmed.Count == 0;

    /// <summary>Whether a change may go unnoticed on this link, so that the next EXEC must not run.</summary>
    public bool IsLost { get; set; }

    public static bool AreEndedBy(in Call call) => call.Verb is Verb.Exec or Verb.Discard or Verb.Unwatch or Verb.Reset;

    public void Add(ReadOnlySpan<byte> request, byte[] database, ReadOnlySpan<byte> reply) =>
        _confirmed.Add((request.ToArray(), database, Encoding.ASCII.GetString(reply["+OK".Length..^2]).Trim()));

    public void Clear() => _confirmed.Clear();

    /// <summary>Leaves the link in a mode that the caller must end.</summary>
    public void Restore(byte[] presentDatabase, CallQueue calls, ILink node)
    {
        foreach ((byte[] request, byte[] database, string position) in _confirmed)
        {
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
