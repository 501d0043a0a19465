using System.Globalization;
using Redis.Server.Engine.Changes;
using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.Backups;

/// <summary>The nodes onto which one Raft group of a backup is restored.</summary>
/// <param name="Group">The Raft group that these nodes form; null if they have not formed one yet.</param>
/// <param name="NamedNodes">
/// The addresses that the operator gave for this group. Nodes that are not in a cluster yet will join the group.
/// </param>
internal sealed record RestoreDestination(MappedGroup? Group, IReadOnlyList<string> NamedNodes);

/// <summary>
/// Assigns a destination to each group of a backup, and checks everything that could make the restore fail. It only
/// queries the nodes, so a refused restore changes nothing.
/// </summary>
internal sealed class RestorePreflight(RestoreRequest request, Action<string> output)
{
    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(5);

    /// <summary>The ids of the destination groups that exist already.</summary>
    public IEnumerable<string> GroupIds => Destinations.Select(one => one.Group?.Id).OfType<string>();

    private List<RestoreDestination> Destinations => field ??= FindDestinations();

    /// <summary>Returns the destination of each group, in the backup's order.</summary>
    /// <param name="contents">The backup.</param>
    /// <param name="memory">The memory that each group's data needs, by group id.</param>
    /// <exception cref="IOException">The restore is refused; the message says why.</exception>
    public IReadOnlyList<RestoreDestination> Check(BackupContents contents, IReadOnlyDictionary<string, long> memory)
    {
        RestoreDestination[] destinations = AssignDestinations(contents);

        // Only a backup of a single group with all slots can be restored without sharding.
        bool needsSharding = contents.Groups is not [{ Slots: [RestoreRun.AllSlots] }];
        Dictionary<string, RestoreDestination> destinationsByRunId = [];
        foreach ((BackedUpGroup saved, RestoreDestination destination) in contents.Groups.Zip(destinations))
        {
            if (destination.Group is { } group)
                CheckGroup(group, needsSharding);

            foreach (string node in destination.NamedNodes.Union(destination.Group?.Addresses ?? []))
            {
                if (QueryInfo(node, isRequired: destination.NamedNodes.Contains(node)) is not { } info)
                    continue;

                // A node may have several addresses, so identify nodes by their run ids.
                string runId = info.Field("run_id");
                if (!destinationsByRunId.TryAdd(runId, destination) && destinationsByRunId[runId] != destination)
                    throw new IOException($"{node} is named in two groups");

                if (needsSharding && info.IsUninitialized
                    && Call(node, "CONFIG", "GET", "raft.sharding").Items is [_, { Text: "no" }])
                {
                    throw new IOException($"sharding is not enabled on {node}: set raft.sharding to yes on all nodes");
                }

                CheckCapacity(node, info, memory[saved.Id], saved.Size);
            }
        }

        return destinations;
    }

    private RestoreDestination[] AssignDestinations(BackupContents contents)
    {
        int count = contents.Groups.Count;
        if (request.Groups.Count > count)
        {
            throw new IOException($"the backup has {count} groups, and {request.Groups.Count} are named: "
                + "separate the nodes of one group with commas");
        }

        if (Destinations.Count != count)
        {
            throw new IOException(
                $"the backup has {count} groups, and there are {Destinations.Count} at these addresses: "
                + "name the nodes of as many groups, with spaces between the groups, and rebalance afterwards");
        }

        // A group that still exists gets its own data back. The other saved groups take the remaining destinations in
        // order.
        Queue<RestoreDestination> others =
            new(Destinations.Where(one => contents.Groups.All(saved => saved.Id != one.Group?.Id)));
        return [.. contents.Groups.Select(saved =>
            Destinations.Find(one => one.Group?.Id == saved.Id) ?? others.Dequeue())];
    }

    /// <summary>
    /// Returns the destinations. The existing groups come first: those of the nodes that the operator named, and any
    /// other groups that these nodes know of. Then follows one destination for each list of nodes that are not in a
    /// cluster yet.
    /// </summary>
    private List<RestoreDestination> FindDestinations()
    {
        GroupBootstrapper bootstrapper = new(request.Access, output);
        List<(string Id, string[] Members, IReadOnlyList<string> Named)> formed = [];
        List<RestoreDestination> unformed = [];
        foreach (IReadOnlyList<string> nodes in request.Groups)
        {
            if (nodes.Distinct().Count() < nodes.Count)
                throw new IOException($"a node is named twice in {string.Join(',', nodes)}");

            (string Address, RaftInfo Info)[] members =
                [.. nodes.Zip(bootstrapper.Survey(nodes)).Where(pair => !pair.Second.IsUninitialized)];
            switch (members.Select(member => member.Info.Field("raft_dbid")).Distinct().ToArray())
            {
                case []:
                    unformed.Add(new RestoreDestination(null, nodes));
                    break;
                case [var id]:
                    formed.Add((id, [.. members.Select(member => member.Address)], nodes));
                    break;
                default:
                    throw new IOException($"{string.Join(',', nodes)} are nodes of different groups: "
                        + "put spaces between groups, and commas between the nodes of one");
            }
        }

        IReadOnlyList<MappedGroup> existing =
            ClusterMap.Discover(request.Access, [.. formed.Select(group => group.Members)]);
        return [.. existing.Select(DestinationOf), .. unformed];

        RestoreDestination DestinationOf(MappedGroup group) =>
            new(group, [.. formed.Where(one => one.Id == group.Id).SelectMany(one => one.Named)]);
    }

    /// <summary>
    /// Refuses an existing group that replicates from a Redis, has keys that may not be replaced, or lacks the sharding
    /// that the backup needs.
    /// </summary>
    private void CheckGroup(MappedGroup group, bool needsSharding)
    {
        string name = $"group {group.Id[..BackupName.ShortIdLength]} ({group.Addresses[0]})";
        RaftInfo leader = new(Call(group.Addresses[0], "INFO", "raft", "replication", "keyspace").Text);
        if (leader.IsLeader && leader.Field("role") == "slave")
            throw new IOException($"{name} replicates from a Redis: stop that with REPLICAOF NO ONE");

        // INFO keyspace has one line per database: "keys=N,expires=…".
        long allKeys = leader.Fields.Values.Where(line => line.StartsWith("keys=", StringComparison.Ordinal))
            .Sum(line => long.Parse(line.Split('=', ',')[1], CultureInfo.InvariantCulture));
        long keys = UserData.CountKeys(allKeys, recordsChanges: leader.Field("raft_change_stream") == "recording");
        if (keys > 0 && !request.Replaces)
            throw new IOException($"{name}: the cluster has {keys} keys. With --replace they are lost");

        if (needsSharding)
        {
            using RestoreTarget target = new(request.Access, group);
            target.RequireSharding();
        }
    }

    /// <summary>
    /// Checks a node's memory and disk space. Every node of a group loads the same data, so a backup that is too large
    /// would crash them all, and would do so again at each restart.
    /// </summary>
    /// <param name="node">The node's address.</param>
    /// <param name="info">The node's INFO reply.</param>
    /// <param name="incoming">The memory that the restored data needs, in bytes.</param>
    /// <param name="size">The size of the group's data in the backup, in bytes.</param>
    private void CheckCapacity(string node, RaftInfo info, long incoming, long size)
    {
        long used = info.Number("used_memory");
        long capacity = HeapBudget.DataCapacity(info.Number("total_system_memory"));
        if (capacity > 0 && used + incoming > capacity)
        {
            throw new IOException($"{node} has memory for {InfoText.HumanBytes(capacity)} of data, and would need "
                + $"{InfoText.HumanBytes(incoming)} for the backup beside the {InfoText.HumanBytes(used)} that it holds. "
                + "Give the nodes more memory" + (incoming <= capacity
                    ? ", or back up their keys and remove them first (FLUSHALL)" : ""));
        }

        // The backup goes into the log, and then into a snapshot before the log can shrink.
        long free = info.Number("raft_disk_free_bytes");
        if (free > 0 && free < 2 * size)
        {
            throw new IOException(
                $"{node} has {InfoText.HumanBytes(free)} of free disk space, and would need {InfoText.HumanBytes(2 * size)}");
        }

        long limit = info.Number("maxmemory");
        if (limit > 0 && incoming > limit)
            output($"warning: the backup's {InfoText.HumanBytes(incoming)} exceed maxmemory of {node}, so writes will be refused");
    }

    /// <summary>
    /// Queries a node's INFO. If a node that is not required fails, prints a warning and returns null.
    /// </summary>
    private RaftInfo? QueryInfo(string node, bool isRequired)
    {
        try
        {
            RespReply reply = Call(node, "INFO", "server", "memory", "raft");
            return reply.IsError ? throw new NodeRefusalException(node, reply.Text) : new RaftInfo(reply.Text);
        }
        catch (IOException exception) when (!isRequired)
        {
            output($"warning: memory and disk space of {node} are not checked: {exception.Message}");
            return null;
        }
    }

    private RespReply Call(string node, params IReadOnlyList<string> words)
    {
        (string host, int port) = HostPort.Parse(node);
        using RespClient client = request.Access.Connect(host, port, ReplyTimeout);
        return client.Call(words);
    }
}
