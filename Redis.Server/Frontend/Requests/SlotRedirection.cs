using System.Text;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// Puts the hash slot of a request's first key, and the node that serves it, into a follower's MOVED reply, so that the
/// client corrects the right entry of its slot map. Without a key the slot stays 0. Called under the consensus lock.
/// </summary>
internal sealed class SlotRedirection(Func<ITopology?> topology, CommandTable table)
{
    private const string Moved = "-MOVED 0 ";

    private readonly PayloadCommands _commands = new(table);

    public byte[] Correct(byte[] refusal, ClientRequest request)
    {
        if (!refusal.AsSpan().StartsWith("-MOVED 0 "u8))
            return refusal;

        ReadOnlySpan<byte> payload = request.Payload.Span;
        ITopology? groups = topology();
        bool isAsking = groups is not null && new Envelope(payload).IsAsking;
        if (_commands.FirstSlot(payload) is not { } slot)
            return refusal;

        string leader = Encoding.ASCII.GetString(refusal)[Moved.Length..^2];
        bool isHere = isAsking || groups is null || groups.Serves(slot);
        string address = isHere || groups!.Serving(slot)?.Address is not { } other ? leader
            : HostPort.WithoutBrackets(other);
        return Encoding.ASCII.GetBytes($"-{(isAsking ? "ASK" : "MOVED")} {slot} {address}\r\n");
    }
}
