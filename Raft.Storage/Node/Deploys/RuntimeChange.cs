using System.Globalization;
using Raft.Storage.Serialization;

namespace Raft.Storage.Node;

/// <summary>
/// A start on another major version of .NET, on which the same Apply may compute other results. It words the refusals,
/// with the ways on that work for this directory.
/// </summary>
/// <param name="from">The version on which the node has applied its log.</param>
/// <param name="machine">The program's state machine.</param>
/// <param name="tail">The entries that the start would replay.</param>
/// <param name="options">The node's settings.</param>
internal sealed class RuntimeChange<TResult>(
    int from, IStateMachine<TResult> machine, ReplayTail tail, RaftNodeOptions options)
{
    // Release 0.14.0 saves no larger state at a stop.
    private const int MaxUnrecordedStateBytes = 16 * 1024 * 1024;

    /// <summary>Whether the operator accepts the replay. The setting covers only one version.</summary>
    public bool IsAccepted => Major(options.AcceptedRuntime) == options.Runtime;

    public override string ToString() => $"from .NET {from} to .NET {options.Runtime}";

    /// <param name="judge">Null if the state is in a database.</param>
    /// <param name="hasStoppedInVain">Whether the latest clean stop has left nothing to compare.</param>
    public FilesRefusedException RefuseUnchecked(IReplayJudge? judge, bool hasStoppedInVain) => Refuse(
        "The log has commands that the node may have applied, and nothing can check that they still have the same "
        + "results.", DescribeCleanStop(judge, hasStoppedInVain));

    /// <param name="finding">Says what the replay up to the last clean stop has shown.</param>
    public FilesRefusedException RefuseChecked(string finding) => Refuse(finding, cleanStop: null);

    private static int? Major(string? version) =>
        int.TryParse(version?.Split('.')[0], CultureInfo.InvariantCulture, out int major) ? major : null;

    private FilesRefusedException Refuse(string finding, string? cleanStop)
    {
        string? snapshot = CanTakeSnapshot()
            ? "start the previous build, and call TakeSnapshotAsync and stop it while no commands arrive" : null;
        string acceptance = "accept the replay, whose results may differ from the acknowledged ones, by setting the "
            + $"environment variable {RaftNodeOptions.AcceptedRuntimeVariable}={options.Runtime}";
        string ways = string.Join("; or ", new[] { cleanStop, snapshot, acceptance }.OfType<string>());
        return new FilesRefusedException(
            $"The runtime has changed {this}, which may compute and parse differently. {finding} Nothing was changed, "
            + $"and the previous build still starts. To go on, {ways}.");
    }

    private string? DescribeCleanStop(IReplayJudge? judge, bool hasStoppedInVain)
    {
        const string way = "start the previous build, wait until it answers a read, and stop it cleanly";
        if (judge is null)
            return $"{way} while no commands arrive";
        if (!judge.CanSummarize)
            return null;
        if (from != RuntimeRecord.Unrecorded)
            return way;

        // Only a replay would show the size of the present state.
        bool isTooLarge = hasStoppedInVain || tail.Snapshot.Size > MaxUnrecordedStateBytes;
        return isTooLarge ? null : $"{way}, if it has release 0.14.0 and a state below 16 MiB";
    }

    // A program that takes no snapshots may have left Save empty, and one would then lose its state.
    private bool CanTakeSnapshot()
    {
        if (machine is IDurableStateMachine<TResult>)
            return false; // its database does the same
        if (machine is INodeBound<TResult> || tail.SnapshotIndex > 0)
            return true;

        try
        {
            using ChunkStream state = new();
            machine.Save(state);
            return state.Length > 0;
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return false;
        }
    }
}
