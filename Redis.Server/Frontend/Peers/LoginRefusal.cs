namespace Redis.Server.Frontend;

/// <summary>Recognizes the errors with which a peer refuses a login.</summary>
internal static class LoginRefusal
{
    public static bool Is(string reply) => reply.Split(' ')[0] is "NOAUTH" or "WRONGPASS" or "NOPERM";

    /// <summary>Appends the options to check if the reply is such an error.</summary>
    public static string Explain(string reply) => Is(reply)
        ? $"{reply.TrimEnd('.')}: set raft.cluster-password, and raft.cluster-user if there is one, as on the other nodes"
        : reply;
}
