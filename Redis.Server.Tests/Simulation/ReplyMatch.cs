using Redis.Server.Frontend.Requests;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Compares a client's reply with the oracle's. They are equal byte for byte, with the exceptions here.
/// </summary>
internal static class ReplyMatch
{
    // What a read draws at random, counts from the node's clock, or finds in a representation that a snapshot changes.
    private static readonly HashSet<string> NodeDependent =
    [
        "srandmember", "hrandfield", "zrandmember", "randomkey", "ttl", "pttl", "httl", "hpttl", "xinfo", "xpending",
        "object", "memory", "dump", "publish", "spublish",
    ];

    public static bool Matches(Operation operation, byte[] expected)
    {
        Reply reply = operation.Reply!;
        if (reply.Raw.AsSpan().SequenceEqual(expected))
            return true;

        if (operation.Queued is not { } queued || reply.Kind != '*' || reply.IsNull
            || expected is not [(byte)'*', not (byte)'-', ..])
        {
            return IsAlike(operation, reply, Reply.TryRead(expected, out _));
        }

        // The oracle leaves out the replies of commands that only the client's node runs.
        int at = Array.IndexOf(expected, (byte)'\n') + 1;
        for (int i = 0; i < queued.Count; i++)
        {
            bool isRefused = Replies.IsRefusal(reply.Elements[i].Raw) && Replies.IsRefusal(expected.AsSpan(at));
            if (queued[i].Command is LocalCommand { Handler: null } && !isRefused)
                continue;

            // A right that was revoked between queueing and EXEC refuses that command alone.
            if (!IsAlike(queued[i], reply.Elements[i], Reply.TryRead(expected.AsSpan(at), out int length))
                && !(reply.Elements[i].Raw.AsSpan().StartsWith("-NOPERM"u8) && !LogReplay.Writes(operation)))
            {
                return false;
            }

            at += length;
        }

        return true;
    }

    private static bool IsAlike(Operation operation, Reply reply, Reply? expected) => expected is not null
        && (reply.Raw.AsSpan().SequenceEqual(expected.Raw)
            || (operation.Name == "object" && (IsOfOtherPolicy(reply, expected) || IsOfOtherPolicy(expected, reply)))
            || (NodeDependent.Contains(operation.Name) && reply.Kind == expected.Kind && reply.Kind != '-'
                && operation.Token is null && reply.IsNull == expected.IsNull
                && (reply.Kind != ':' || (reply.Text[0] == '-') == (expected.Text[0] == '-'))
                && (reply.Elements.Length == expected.Elements.Length || operation.Name == "xpending")));

    // A node tracks either frequencies or idle times, by its eviction policy. The oracle has no policy.
    private static bool IsOfOtherPolicy(Reply tracked, Reply refused) =>
        tracked.Kind == ':' && refused.Raw.AsSpan().StartsWith("-ERR An LFU maxmemory policy is"u8);
}
