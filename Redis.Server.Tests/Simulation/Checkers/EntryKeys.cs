using System.Text;
using Redis.Server.Engine.Entries;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Tells which request an entry carries by its content alone, without trusting the server's bookkeeping. A request is
/// known by its token, a transaction by a marker that is its first command, and any other command by its bytes.
/// </summary>
internal static class EntryKeys
{
    /// <summary>The marker is <c>EXISTS</c> of a key that begins so.</summary>
    public const string MarkerPrefix = "txn:";

    public static string OfToken(string token) => $"token {token}";

    public static string OfFrame(ReadOnlySpan<byte> frame) => Encoding.Latin1.GetString(frame);

    /// <summary>The key of the transaction that begins with this request; null if it is no marker.</summary>
    public static string? OfMarker(Request request) =>
        request.Args is [_, [(byte)'t', (byte)'x', (byte)'n', (byte)':', ..] key]
            ? Encoding.Latin1.GetString(key) : null;

    /// <summary>The key of an entry's request; null if the entry is the server's own or changes users.</summary>
    public static string? OfEntry(ReadOnlySpan<byte> request, RequestParser parser)
    {
        if (request[0] is not (EntryPayload.Command or EntryPayload.Transaction))
            return null;

        bool isTransaction = request[0] == EntryPayload.Transaction;
        ReadOnlySpan<byte> frames = isTransaction ? request[TransactionPayload.Read(request).FramesAt..] : request;
        parser.Parse(frames, out int length);
        CommandArgs args = parser.Args(frames[..length]);
        if (isTransaction && args.Is(0, "exec"u8))
        {
            frames = frames[length..]; // the conditions
            parser.Parse(frames, out length);
            args = parser.Args(frames[..length]);
        }

        return isTransaction ? Encoding.Latin1.GetString(args[args.Count - 1])
            : args.Is(0, "raft.once"u8) ? OfToken(Encoding.Latin1.GetString(args[1]))
            : args.Is(0, "raft.setuser"u8) || args.Is(0, "raft.deluser"u8) || args.Is(0, "raft.backup"u8) ? null
            : args.Is(0, "raft.unblock"u8) ? null
            : args.Is(0, "raft.restore"u8) || args.Is(0, "replicaof"u8) || args.Is(0, "slaveof"u8) ? null
            : args[args.Count - 1].StartsWith(OtherGroups.KeyPrefix) ? null
            : OfFrame(frames);
    }
}
