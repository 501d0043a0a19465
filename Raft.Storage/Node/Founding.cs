using System.Diagnostics;
using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// Finds the cluster of a node with an empty directory. The initial members of a cluster all have the same member list.
/// The one whose address sorts first bootstraps the cluster, but only after all others have replied that they know of
/// none: a node that lost its disk must not bootstrap a second one.
/// </summary>
internal sealed class Founding(RaftNodeOptions options, NodeDialer dialer, ILogger logger)
{
    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(100);

    // Nodes that are started together need a moment; only a longer wait is worth a warning.
    private static readonly TimeSpan WarningDelay = TimeSpan.FromSeconds(2);

    private readonly HashSet<string> _warned = [];
    private readonly long _started = Stopwatch.GetTimestamp();
    private volatile string? _obstacle;

    /// <summary>Why the node is not a working member yet; null if it is, or nothing is known. Any thread.</summary>
    public string? Obstacle => _obstacle;

    /// <summary>Asks the other members until one admits this node, or until it may bootstrap the cluster.</summary>
    /// <returns>The cluster, and the id there; null when this node is to bootstrap a new one.</returns>
    public async Task<(string ClusterId, int NodeId)?> FindPlaceAsync(CancellationToken cancellation)
    {
        string[] others = [.. options.Members.Where(address => address != options.Address).Distinct()];
        bool isFounder = (others.Length == 0 || options.Members.Contains(options.Address))
            && others.All(address => string.CompareOrdinal(options.Address, address) < 0);
        if (others.Length > 0)
        {
            logger.LogInformation(
                "{Address} belongs to no cluster yet and asks {Others}", options.Address, string.Join(", ", others));
        }

        MembershipRequest request = new(
            dialer, new MembershipQuestion(Joins: true, options.Address, options.Version, options.ClusterName));
        while (true)
        {
            List<string> problems = [];
            foreach (string address in others)
            {
                NodeAnswer answer = await request.SendAsync(address, cancellation).ConfigureAwait(false);
                if (answer.Reply == NodeReply.Done)
                {
                    _obstacle = null;
                    return (answer.Text, answer.Number);
                }

                if (answer.Reply != NodeReply.NoCluster)
                    problems.Add($"{address}: {answer.Text}");
            }

            if (isFounder && problems.Count == 0)
            {
                _obstacle = null;
                return null;
            }

            Report(problems.Count > 0
                ? $"it asks the nodes in Members to admit it ({string.Join("; ", problems)})"
                : WhyNobodyBootstraps(others));
            await Task.Delay(RetryInterval, cancellation).ConfigureAwait(false);
        }
    }

    /// <summary>On the node that bootstraps: whether all initial members have joined and vote.</summary>
    public bool IsGathered(RaftStatus status)
    {
        IReadOnlyList<Member> members = status.Configuration.Members;
        string[] missing = [.. options.Members.Where(
            address => !members.Any(member => member.Address == address && member.IsVoter))];
        if (missing.Length > 0)
        {
            Report($"the new cluster waits for {string.Join(", ", missing)} to join, and has "
                + $"{string.Join(", ", members.Select(member => member.Address))}. Members must spell each address "
                + "exactly as the Address of that node");
            return false;
        }

        _obstacle = null;
        return status.IsConfigurationCommitted && members.Count > 0;
    }

    private string WhyNobodyBootstraps(string[] others) => options.Members.Contains(options.Address)
        ? $"it waits for {others.Min(StringComparer.Ordinal)} to bootstrap the cluster. Members must be the same on "
            + "all initial members, and spell each address exactly as the Address of that node"
        : $"none of its Members ({string.Join(", ", others)}) belongs to a cluster. To bootstrap one, Members must "
            + $"also contain this node's own Address, spelled exactly '{options.Address}'";

    private void Report(string obstacle)
    {
        _obstacle = obstacle;
        if (Stopwatch.GetElapsedTime(_started) >= WarningDelay && _warned.Add(obstacle))
            logger.LogWarning("The node at {Address} is not ready: {Obstacle}", options.Address, obstacle);
    }
}
