using Redis.Server.Proxy;

namespace Redis.Server.Tests.Simulation;

/// <summary>Compares a client's reply with the oracle's, byte for byte.</summary>
internal static class ReplyMatch
{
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

        // The reply that is stored for a proxy's token has an element for each command, and one for the token.
        bool hasToken = Frames.Count(expected) > queued.Count;
        int at = Array.IndexOf(expected, (byte)'\n') + 1;
        for (int i = 0; i < queued.Count; i++)
        {
            bool isRefused = Replies.IsRefusal(reply.Elements[i].Raw) && Replies.IsRefusal(expected.AsSpan(at));
            bool isLocal = !isRefused && Exemptions.LocalCommandInExec(queued[i]);
            if (isLocal && !hasToken)
                continue;

            Reply? element = Reply.TryRead(expected.AsSpan(at), out int length);
            if (!isLocal && !IsAlike(queued[i], reply.Elements[i], element)
                && !Exemptions.RevokedCommandInExec(operation, reply.Elements[i])
                && !Exemptions.UnstoredLocalReply(queued[i], element))
            {
                return false;
            }

            at += length;
        }

        return true;
    }

    private static bool IsAlike(Operation operation, Reply reply, Reply? expected) => expected is not null
        && (reply.Raw.AsSpan().SequenceEqual(expected.Raw) || Exemptions.OtherEvictionPolicy(operation, reply, expected)
            || Exemptions.NodeDependentReply(operation, reply, expected));
}
