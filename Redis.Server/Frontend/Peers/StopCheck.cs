using Raft.Storage;

namespace Redis.Server.Frontend.Peers;

/// <summary>
/// Decides the result of status --can-stop and RAFT.NODE CANSTOP. Stopping a voter is refused if too few of the other
/// voters are ready to form a majority. It is allowed anyway if waiting cannot help: the cluster has at most two
/// voters, or has already lost its majority.
/// </summary>
internal static class StopCheck
{
    /// <param name="isVoter">Whether the node that is to stop votes.</param>
    /// <param name="others">How many other voters there are.</param>
    /// <param name="running">How many of the other voters answer.</param>
    /// <param name="ready">How many of the other voters have caught up with a leader.</param>
    public static (bool CanStop, string Reason) Decide(bool isVoter, int others, int running, int ready)
    {
        int majority = Majority.Of(others + 1);
        string count = $"{ready} of the {others} other voters are ready, and a majority is {majority}";
        return !isVoter ? (true, "it does not vote")
            : ready >= majority ? (true, count)
            : others < majority ? (true, "a cluster of one or two voters is unavailable whenever one of them stops")
            : running + 1 < majority ? (true, "the cluster has no majority with it either")
            : (false, count);
    }

    /// <summary>The verdict in words. health-check.sh looks for "must not be stopped".</summary>
    public static string Describe((bool CanStop, string Reason) verdict) =>
        $"{(verdict.CanStop ? "can be stopped" : "must not be stopped")}: {verdict.Reason}";
}
