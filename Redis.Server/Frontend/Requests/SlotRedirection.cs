using System.Text;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// Completes a follower's redirection. A follower refuses a request with "-MOVED 0 leader". This class replaces the 0
/// with the hash slot of the request's first key, so that the client corrects the right entry of its slot map. If
/// another shard group serves that slot, it also replaces the address. Called under the lock that guards the Raft
/// server.
/// </summary>
internal sealed class SlotRedirection(Func<ITopology?> topology, CommandTable table)
{
    private const string Moved = "-MOVED 0 ";

    private readonly PayloadCommands _commands = new(table);

    /// <summary>
    /// Returns the completed redirection. Other errors, and requests without a key, keep their original reply.
    /// </summary>
    public byte[] CompleteRedirection(byte[] refusal, ClientRequest request)
    {
        if (!refusal.AsSpan().StartsWith("-MOVED 0 "u8))
            return refusal;

        ReadOnlySpan<byte> payload = request.Payload.Span;
        ITopology? groups = topology();
        bool isAsking = groups is not null && new Envelope(payload).IsAsking;
        if (_commands.FirstSlot(payload) is not { } slot)
            return refusal;

        string leader = Encoding.ASCII.GetString(refusal)[Moved.Length..^2];
        // A request that followed ASKING was meant for this group, so it gets an ASK to this group's leader.
        bool isOwnGroup = isAsking || groups is null || groups.Serves(slot);
        string address = isOwnGroup || groups!.Serving(slot)?.Address is not { } other ? leader
            : HostPort.WithoutBrackets(other);
        return Encoding.ASCII.GetBytes($"-{(isAsking ? "ASK" : "MOVED")} {slot} {address}\r\n");
    }
}
