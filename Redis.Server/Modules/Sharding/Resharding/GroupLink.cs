using System.Diagnostics;
using System.Globalization;
using Raft.Storage;
using Redis.Server.Tools;

namespace Redis.Server.Modules.Sharding;

/// <summary>One of the groups that share the slots: what it says of itself, and orders to its leader.</summary>
internal sealed class GroupLink : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan PatienceWithTheDead = TimeSpan.FromSeconds(8);
    private static readonly TimeSpan AgreementLimit = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);

    private readonly LeaderLink _leader;
    private GroupDigest? _digest;

    /// <param name="access">How to log in.</param>
    /// <param name="address">Of one of its nodes.</param>
    /// <exception cref="IOException">No leader of a group is to be found there.</exception>
    public GroupLink(NodeAccess access, string address)
        : this(access, new ShardGroup("", [], [new ShardNode("", address)]), mayBeGone: false)
    {
    }

    /// <param name="access">How to log in.</param>
    /// <param name="known">What another group says of it.</param>
    /// <param name="mayBeGone">Whether it need not answer: then it stays what the other one says.</param>
    private GroupLink(NodeAccess access, ShardGroup known, bool mayBeGone)
    {
        Group = known;
        _leader = new LeaderLink(access, [.. known.Nodes.Select(node => node.Address)])
        {
            Patience = mayBeGone ? PatienceWithTheDead : Patience
        };
        try
        {
            Refresh();
        }
        catch (IOException) when (mayBeGone)
        {
            IsGone = true;
        }

        _leader.Patience = Patience;
    }

    /// <summary>Whether it does not answer.</summary>
    public bool IsGone { get; }

    /// <summary>Whether it was restored, and does not know yet which slots it has today.</summary>
    public bool IsRestored { get; private set; }

    /// <summary>The latest version of a slot that it knows; 0: it has an older release.</summary>
    public long Latest { get; private set; }

    /// <summary>The group as it last described itself.</summary>
    public ShardGroup Group { get; private set; }

    /// <summary>The version of its slots: the group changes them only if the request names this version.</summary>
    public long Revision { get; private set; }

    /// <summary>The name in messages.</summary>
    public string Name => $"{Group.Id[..8]} ({Group.Address})";

    /// <summary>Finds all groups that the given nodes belong to or know.</summary>
    /// <param name="access">How to log in.</param>
    /// <param name="addresses">Of the given nodes.</param>
    /// <param name="withoutDead">Whether others need not answer. One without slots never has to.</param>
    /// <param name="found">Where to put them.</param>
    /// <exception cref="IOException">One of them does not answer.</exception>
    public static void FindAll(NodeAccess access, IReadOnlyList<string> addresses, bool withoutDead,
        List<GroupLink> found)
    {
        foreach (string address in addresses)
        {
            if (!found.Exists(one => one.IsCalled(address)))
                Add(new GroupLink(access, address));
        }

        for (int i = 0; i < found.Count; i++)
        {
            foreach (ShardGroup other in found[i].IsGone ? [] : found[i].Others())
            {
                if (found.Exists(one => one.Group.Id == other.Id))
                    continue;

                if (found.Find(one => one.IsSuccessorOf(other.Id, found[i])) is { } successor)
                    found[i].Meet(successor);
                else
                    Add(new GroupLink(access, other, mayBeGone: withoutDead || other.Ranges.Count == 0));
            }
        }

        void Add(GroupLink group)
        {
            if (found.Exists(one => one.Group.Id == group.Group.Id))
                group.Dispose();
            else
                found.Add(group);
        }
    }

    /// <summary>Whether a name means this group: the beginning of its id, or the address of a node.</summary>
    public bool IsCalled(string name) =>
        Group.Id.StartsWith(name, StringComparison.Ordinal)
            || Group.Nodes.Any(node => HostPort.AreSame(node.Address, name));

    /// <summary>Asks the group for its slots and nodes.</summary>
    /// <exception cref="IOException">It does not say.</exception>
    public void Refresh()
    {
        RespReply reply = Call("RAFT.SHARDGROUP", "STATE");
        if (reply.IsError)
        {
            throw new IOException($"{_leader.Address} answers: {reply.Text}" +
                (reply.Text.Contains("not enabled", StringComparison.Ordinal)
                    ? " (set raft.sharding to yes on all nodes)" : ""));
        }

        Revision = long.Parse(reply.Items[0].Text, CultureInfo.InvariantCulture);
        Latest = reply.Items.Count > 2 ? long.Parse(reply.Items[2].Text, CultureInfo.InvariantCulture) : 0;
        IsRestored = reply.Items is [_, _, _, { Text: "1" }, ..];
        Group = ShardGroup.Parse(reply.Items[1])
            ?? throw new IOException($"{_leader.Address} does not answer with a shard group: {reply}");
        _leader.Addresses = [.. Group.Nodes.Select(node => node.Address)];
    }

    /// <summary>Asks the group for its nodes: leaders change, and clients are sent to them.</summary>
    /// <exception cref="IOException">It does not say, or somebody else has changed its slots.</exception>
    public void RefreshNodes() => WaitFor(Group.Ranges, Group.Ranges);

    /// <summary>Tells the group who has which slots; null, or its refusal.</summary>
    /// <param name="groups">All groups, as RAFT.SHARDGROUP REPLACE takes them.</param>
    /// <param name="own">What it gets itself.</param>
    /// <param name="after">The latest version that any group knows: this change comes after it.</param>
    /// <exception cref="IOException">It does not answer, or somebody else has changed its slots.</exception>
    public string? Assign(IReadOnlyList<string> groups, IReadOnlyList<SlotRange> own, long after)
    {
        IReadOnlyList<SlotRange> before = Group.Ranges;
        long start = Stopwatch.GetTimestamp();
        while (true)
        {
            string revision = Latest == 0 ? $"{Revision}" : $"{Revision}/{after}";
            RespReply reply = Call(["RAFT.SHARDGROUP", "REPLACEIF", revision, .. groups]);
            if (reply.IsError && reply.Text != ShardState.OutdatedError)
                return reply.Text;

            // It may have arrived before, and its reply not; or another group has told this one.
            WaitFor(before, own);
            if (SlotRange.AreSame(Group.Ranges, own))
                return null;

            if (Stopwatch.GetElapsedTime(start) > AgreementLimit)
                throw Contested();

            if (!reply.IsError)
                Thread.Sleep(Pause); // it knows better, or will
        }
    }

    /// <inheritdoc cref="LeaderLink.Call(IReadOnlyList{string})"/>
    public RespReply Call(params IReadOnlyList<string> words) => _leader.Call(words);

    public void Dispose() => _leader.Dispose();

    /// <summary>Whether it was restored from the data of another group, and takes the place of that.</summary>
    private bool IsSuccessorOf(string id, GroupLink other) =>
        Digest().Succeeds(id, other.Digest().Successors);

    private GroupDigest Digest() => _digest ??= !IsGone && Call("RAFT.SHARDGROUP", "KNOWN") is { IsError: false } reply
        ? GroupDigest.Read(reply.Text) : new GroupDigest(Group.Id);

    /// <summary>
    /// Tells the group of another one, which may be about to get another leader, or have introduced itself meanwhile.
    /// </summary>
    private void Meet(GroupLink other)
    {
        long start = Stopwatch.GetTimestamp();
        while (Call("RAFT.SHARDGROUP", "LINK", other.Group.Address!) is { IsError: true } refusal)
        {
            if (Others().Any(known => known.Id == other.Group.Id))
                return;

            if (!refusal.Text.Contains("CLUSTERDOWN", StringComparison.Ordinal)
                || Stopwatch.GetElapsedTime(start) > Patience)
            {
                throw new IOException($"{Name} answers: {refusal.Text}");
            }

            Thread.Sleep(Pause);
        }
    }

    /// <summary>The other groups that it knows, with the slots that they serve.</summary>
    private IEnumerable<ShardGroup> Others() => MappedGroup.Parse(Call("CLUSTER", "NODES").Text, out _)
        .Where(group => group.Id != Group.Id)
        .Select(group => group.With(SlotText.Ranges(group.Slots, SlotRole.Stable)));

    /// <summary>
    /// Asks until the group has these slots or those. Another one may just have told it how they were before, and is
    /// about to hear better.
    /// </summary>
    private void WaitFor(IReadOnlyList<SlotRange> before, IReadOnlyList<SlotRange> wanted)
    {
        long start = Stopwatch.GetTimestamp();
        while (true)
        {
            Refresh();
            if (SlotRange.AreSame(Group.Ranges, wanted) || SlotRange.AreSame(Group.Ranges, before))
                return;

            if (Stopwatch.GetElapsedTime(start) > AgreementLimit)
                throw Contested();

            Thread.Sleep(Pause);
        }
    }

    private IOException Contested() =>
        new($"{Name} has other slots than before: somebody else moves them, too");
}
