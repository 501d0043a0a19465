using Raft.Storage;
using Raft.Storage.Driver;

namespace Redis.Server.Frontend.Peers;

/// <summary>
/// Decides the result of status --can-stop and RAFT.NODE CANSTOP. Stopping a voter is refused if too few of the other
/// voters are ready and can acknowledge writes to form a majority. It is allowed anyway if waiting cannot help: the
/// cluster has at most two voters, or has already lost its majority.
/// </summary>
internal static class StopCheck
{
    private const string Refusal = "must not be stopped";
    private const string DiskNote = "; not counted because of a stalled or full disk, or a long transfer: node ";

    /// <summary>
    /// The voters that do not count towards the remaining majority, because their disks are worse than that of the node
    /// that is to stop. The order is Healthy, Full, Stalled. An equally bad disk counts, so that the nodes can still be
    /// stopped for repair when all disks are full.
    /// </summary>
    public static int[] FindUnable(IReadOnlyDictionary<int, DiskState> disks, int stopping) =>
        [.. disks.Keys.Where(voter => disks[voter] > disks.GetValueOrDefault(stopping)).Order()];

    /// <summary>Whether the node may be stopped now, with the reason for the operator.</summary>
    /// <param name="isVoter">Whether the node that is to stop votes.</param>
    /// <param name="others">How many other voters there are.</param>
    /// <param name="running">How many of the other voters answer.</param>
    /// <param name="ready">How many of the other voters have caught up with a leader.</param>
    /// <param name="unable">The ids of the ready voters that <see cref="FindUnable"/> has returned.</param>
    public static (bool CanStop, string Reason) Decide(
        bool isVoter, int others, int running, int ready, params int[] unable)
    {
        if (!isVoter)
            return (true, "it does not vote");

        int majority = Majority.Of(others + 1);
        if (others < majority)
            return (true, "a cluster of one or two voters is unavailable whenever one of them stops");

        if (running + 1 < majority)
            return (true, "the cluster has no majority with it either");

        int able = ready - unable.Length;
        string reason = $"{able} of the {others} other voters are ready, and a majority is {majority}";
        if (unable.Length > 0)
            reason += DiskNote + string.Join(", ", unable);

        return (able >= majority, reason);
    }

    /// <summary>Whether a result of <see cref="Describe"/> refuses the stop because of a disk.</summary>
    public static bool IsRefusalForDisks(string verdict) =>
        verdict.StartsWith(Refusal, StringComparison.Ordinal) && verdict.Contains(DiskNote, StringComparison.Ordinal);

    /// <summary>The verdict in words. health-check.sh looks for "must not be stopped".</summary>
    public static string Describe((bool CanStop, string Reason) verdict) =>
        $"{(verdict.CanStop ? "can be stopped" : Refusal)}: {verdict.Reason}";
}
