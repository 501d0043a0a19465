namespace Redis.Server.Frontend.Peers;

/// <summary>Recognizes the errors with which a peer refuses a login.</summary>
internal static class LoginRefusal
{
    public const string UnknownYet =
        "LOADING This node does not know that login, but has not applied its log since it started";

    public static bool IsLoginError(string reply) => reply.Split(' ')[0] is "NOAUTH" or "WRONGPASS" or "NOPERM";

    /// <summary>
    /// If the reply is a login error, appends advice on which options to check. Other replies are returned unchanged.
    /// </summary>
    public static string Explain(string reply)
    {
        const string SameLogin =
            "set raft.cluster-password, and raft.cluster-user if there is one, to the same value on all nodes";
        if (!IsLoginError(reply))
            return reply;

        if (reply.StartsWith("WRONGPASS", StringComparison.Ordinal))
            return $"{reply.TrimEnd('.')}: {SameLogin}, or put the present requirepass into this node's configuration";

        // A node gets NOAUTH only if it has sent no login.
        return reply.StartsWith("NOAUTH", StringComparison.Ordinal)
            ? $"{reply.TrimEnd('.')}: this node has no password to log in with. Put requirepass or "
                + $"raft.cluster-password back into its configuration, or {SameLogin}"
            : $"{reply.TrimEnd('.')}: {SameLogin}";
    }
}
