using System.Globalization;
using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.Sharding;

/// <summary>The reshard tool's connection to one group's leader, and that group's last reported state.</summary>
/// <remarks>
/// A slot table reaches a group in two ways: this tool sends it with Assign, and the groups' leaders send each other
/// their tables in the background. So a group's slots may change between two calls of this tool.
/// <para>A group reports three independent kinds of version:</para>
/// <code>
/// revision            rises when this group's table changes; RAFT.SHARDGROUP REPLACEIF must name the current one
/// slot version        orders the changes of one slot's owner across all groups
/// metadata position   orders the changes of users, functions and scripts; it is part of the digest
/// </code>
/// </remarks>
internal sealed class GroupLink : IDisposable
{
    private static readonly TimeSpan LeaderTimeout = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan UnreachableTimeout = TimeSpan.FromSeconds(8);
    private static readonly TimeSpan ConvergenceTimeout = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(100);

    private readonly LeaderLink _leader;
    private GroupDigest? _digest;
    private long _revision;
    private int _listedGroups;

    /// <summary>
    /// Connects through one of the nodes in <paramref name="known"/>, and fetches the group's state. If no node answers
    /// and that is tolerated, Group keeps the slots and nodes that were passed in.
    /// </summary>
    private GroupLink(NodeAccess access, ShardGroup known, bool mayBeUnreachable)
    {
        Group = known;
        _leader = new LeaderLink(access, [.. known.Nodes.Select(node => node.Address)])
        {
            RetryTimeout = mayBeUnreachable ? UnreachableTimeout : LeaderTimeout
        };
        try
        {
            Refresh();
        }
        catch (IOException) when (mayBeUnreachable)
        {
            IsUnreachable = true;
        }

        _leader.RetryTimeout = LeaderTimeout;
    }

    public bool IsUnreachable { get; }

    /// <summary>Whether the group was restored from a backup, and does not know its current slots yet.</summary>
    public bool IsRestored { get; private set; }

    /// <summary>The highest slot version that the group knows; 0 if its table has none.</summary>
    public long HighestSlotVersion { get; private set; }

    public ShardGroup Group { get; private set; }

    /// <summary>The group's name in messages.</summary>
    public string Name => $"{Group.Id[..8]} ({Group.Address})";

    /// <summary>
    /// Finds the groups of the given nodes, and all groups that these groups list. This may change the cluster: a group
    /// that still lists a restored group by its old id is told the new one.
    /// </summary>
    /// <param name="access">The login.</param>
    /// <param name="addresses">The given nodes.</param>
    /// <param name="allowsUnreachable">
    /// Whether to tolerate a listed group that has slots and does not answer. One without slots is always tolerated.
    /// </param>
    /// <param name="found">Receives the groups.</param>
    /// <exception cref="IOException">A required group does not answer.</exception>
    public static void FindAll(NodeAccess access, IReadOnlyList<string> addresses, bool allowsUnreachable,
        List<GroupLink> found)
    {
        foreach (string address in addresses)
        {
            if (found.Exists(one => one.Matches(address)))
                continue;

            ShardGroup addressOnly = new("", [], [new ShardNode("", address)]);
            Add(new GroupLink(access, addressOnly, mayBeUnreachable: false));
        }

        // The list grows during this loop, so the groups that it finds are searched too.
        for (int i = 0; i < found.Count; i++)
        {
            if (found[i].IsUnreachable)
                continue;

            ShardGroup[] others = [.. found[i].FetchOtherGroups()];
            found[i]._listedGroups = 1 + others.Length;
            foreach (ShardGroup other in others)
            {
                if (found.Exists(one => one.Group.Id == other.Id))
                    continue;

                // A restored group has a new id. If found[i] still lists the old id, tell it the new one.
                if (found.Find(one => one.IsSuccessorOf(other.Id, found[i])) is { } successor)
                    found[i].AddToTable(successor, formerId: other.Id);
                else
                    Add(new GroupLink(access, other, mayBeUnreachable: allowsUnreachable || other.Ranges.Count == 0));
            }
        }

        ThrowIfMetadataHasDiverged(found);

        void Add(GroupLink group)
        {
            if (found.Exists(one => one.Group.Id == group.Group.Id))
                group.Dispose();
            else
                found.Add(group);
        }
    }

    /// <exception cref="IOException">A group is new to another, and one of all may not grow yet.</exception>
    public static void CheckGrowth(List<GroupLink> groups)
    {
        List<GroupLink> reachable = groups.FindAll(group => !group.IsUnreachable);
        if (reachable.TrueForAll(group => group._listedGroups >= reachable.Count))
            return;

        foreach (GroupLink group in reachable)
        {
            if (group.Call("RAFT.SHARDGROUP", "MAYGROW").Text is var text && GrowthCheck.IsRefusal(text))
                throw new IOException(text["ERR ".Length..]);
        }
    }

    /// <summary>Whether a name is a prefix of the group's id, or the address of one of its nodes.</summary>
    public bool Matches(string name) =>
        Group.Id.StartsWith(name, StringComparison.Ordinal)
            || Group.Nodes.Any(node => HostPort.AreSame(node.Address, name));

    /// <summary>Fetches the group's slots and nodes.</summary>
    /// <exception cref="IOException">The group does not report them.</exception>
    public void Refresh()
    {
        RespReply reply = Call("RAFT.SHARDGROUP", "STATE");
        if (reply.IsError)
        {
            throw new NodeRefusalException(_leader.Address, reply.Text +
                (reply.Text == Refusal.NoSharding.Text ? " (set raft.sharding to yes on all nodes)" : ""));
        }

        // The reply: revision, group, highest slot version, restored flag.
        if (reply.Items is not [var revision, var group, var highest, var restored, ..]
            || ShardGroup.Parse(group) is not { } parsed)
        {
            throw new IOException($"{_leader.Address} does not answer with a shard group: {reply}");
        }

        _revision = long.Parse(revision.Text, CultureInfo.InvariantCulture);
        HighestSlotVersion = long.Parse(highest.Text, CultureInfo.InvariantCulture);
        IsRestored = restored.Text == "1";
        Group = parsed;
        _leader.Addresses = [.. Group.Nodes.Select(node => node.Address)];
    }

    /// <summary>Fetches the node list, whose first node is the leader to which clients are redirected.</summary>
    /// <exception cref="IOException">The group does not answer, or another tool has changed its slots.</exception>
    public void RefreshNodes() => RefreshUntilSlotsMatch(Group.Ranges);

    /// <summary>Sends the group a new slot table. Returns null on success, or the group's error reply.</summary>
    /// <remarks>
    /// <code>
    /// REPLACEIF replies   slots afterwards   outcome
    /// success             as wanted          done
    /// "outdated"          as wanted          done: an earlier reply was lost, or another group has sent the table
    /// "outdated"          as before          retry at once with the new revision
    /// success             as before          wait for the groups to exchange tables, and retry
    /// another error       not checked        return the error
    /// </code>
    /// </remarks>
    /// <param name="groups">The arguments of RAFT.SHARDGROUP REPLACE.</param>
    /// <param name="own">The slots that this group has in that table.</param>
    /// <param name="versionToExceed">The highest slot version in any group.</param>
    /// <exception cref="IOException">The group does not answer, or another tool has changed its slots.</exception>
    public string? Assign(IReadOnlyList<string> groups, IReadOnlyList<SlotRange> own, long versionToExceed)
    {
        IReadOnlyList<SlotRange> before = Group.Ranges;
        long start = Platform.Timestamp;
        while (true)
        {
            // A table without slot versions, such as one that release 0.1.0 has stored, is replaced without one.
            string slotVersionSuffix = HighestSlotVersion == 0 ? "" : $"/{versionToExceed}";
            RespReply reply = Call(["RAFT.SHARDGROUP", "REPLACEIF", $"{_revision}{slotVersionSuffix}", .. groups]);
            if (reply.IsError && reply.Text != ShardState.OutdatedError)
                return reply.Text;

            RefreshUntilSlotsMatch(own, before);
            if (SlotRange.AreSame(Group.Ranges, own))
                return null;

            if (Platform.ElapsedSince(start) > ConvergenceTimeout)
                throw ConcurrentChange();

            // Success may leave the slots as before. For example, a group ignores an import from B until another
            // group's table has shown it that B serves the slot.
            if (!reply.IsError)
                Platform.Sleep(RetryDelay);
        }
    }

    /// <inheritdoc cref="LeaderLink.Call(IReadOnlyList{string})"/>
    public RespReply Call(params IReadOnlyList<string> words) => _leader.Call(words);

    public void Dispose() => _leader.Dispose();

    private static void ThrowIfMetadataHasDiverged(List<GroupLink> groups)
    {
        foreach (GroupLink group in groups)
        {
            GroupLink? split =
                groups.Find(one => group.Digest().Position?.HasDivergedFrom(one.Digest().Position) == true);
            if (split is not null)
                throw new IOException($"{group.Name} cannot be linked to {split.Name}: {Coordination.DivergedReason}");
        }
    }

    /// <summary>
    /// Whether this group was restored from the group with the given id, which <paramref name="other"/> still lists.
    /// </summary>
    private bool IsSuccessorOf(string id, GroupLink other) =>
        Digest().IsSuccessorOf(id, other.Digest().Successors);

    /// <summary>The group's metadata position, and the former ids of restored groups.</summary>
    private GroupDigest Digest() => _digest ??= RequestDigest();

    private GroupDigest RequestDigest()
    {
        if (!IsUnreachable && Call("RAFT.SHARDGROUP", "KNOWN") is { IsError: false } reply)
            return GroupDigest.Read(reply.Text);

        return new GroupDigest(Group.Id);
    }

    /// <summary>Makes this group list the other one, with RAFT.SHARDGROUP LINK.</summary>
    private void AddToTable(GroupLink other, string formerId)
    {
        if (GroupLinking.Link(_leader, other.Group.Address!, IsListed) is { } error)
            throw new IOException($"{Name} answers: {error}");

        // This group may have adopted the new id by itself. CLUSTER NODES shows it only once the new nodes are known.
        bool IsListed() => RequestDigest().Successors.GetValueOrDefault(formerId) == other.Group.Id
            || FetchOtherGroups().Any(known => known.Id == other.Group.Id);
    }

    /// <summary>The other groups in this group's slot table, with the slots that they serve.</summary>
    private IEnumerable<ShardGroup> FetchOtherGroups()
    {
        RespReply reply = Call("CLUSTER", "NODES");
        if (reply.IsError)
            throw new IOException($"{Name} answers: {reply.Text}");

        return MappedGroup.Parse(reply.Text, out _).Where(group => group.Id != Group.Id)
            .Select(group => group.With(SlotText.ParseRanges(group.Slots, SlotRole.Stable)));
    }

    /// <summary>
    /// Waits until the slots equal one of the lists. They may briefly equal none, if another group has just sent this
    /// group an older table.
    /// </summary>
    private void RefreshUntilSlotsMatch(params IReadOnlyList<SlotRange>[] alternatives)
    {
        long start = Platform.Timestamp;
        while (true)
        {
            Refresh();
            if (Array.Exists(alternatives, slots => SlotRange.AreSame(Group.Ranges, slots)))
                return;

            if (Platform.ElapsedSince(start) > ConvergenceTimeout)
                throw ConcurrentChange();

            Platform.Sleep(RetryDelay);
        }
    }

    private IOException ConcurrentChange() =>
        new($"{Name} has other slots than before: another tool is moving slots too");
}
