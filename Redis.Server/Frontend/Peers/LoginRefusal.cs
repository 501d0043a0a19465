namespace Redis.Server.Frontend;

/// <summary>What a node answers to another one that it does not let in.</summary>
internal static class LoginRefusal
{
    public static bool Is(string answer) => answer.Split(' ')[0] is "NOAUTH" or "WRONGPASS" or "NOPERM";

    /// <summary>The answer, and with such a one which options are to be looked at.</summary>
    public static string Explain(string answer) => Is(answer)
        ? $"{answer.TrimEnd('.')}: set raft.cluster-password, and raft.cluster-user if there is one, as on the other nodes"
        : answer;
}
