using Redis.Server.Tools;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Keeps every key in the group where it is while the groups make their files, and tells afterwards whether all have
/// stayed. Only then are files of different moments one backup: none lacks a key, and a transaction is in one of them.
/// </summary>
/// <param name="access">How to log in.</param>
/// <param name="groups">All groups of a cluster.</param>
internal sealed class SlotHold(NodeAccess access, IReadOnlyList<MappedGroup> groups) : IDisposable
{
    private const string MigrationBusy = "ERR RedisRaft only supports one concurrent migration currently";

    // One group alone gives no key to anybody, and need not have raft.sharding.
    private readonly LeaderLink[] _leaders = groups is [{ IsMoving: false }]
        ? [] : [.. groups.Select(group => new LeaderLink(access, group.Addresses))];

    private string[] _marks = [];

    /// <summary>Why the last call answered null or false.</summary>
    public string Obstacle { get; private set; } = "";

    /// <summary>Answers each group with its slots, and no size yet; null while keys do not stand still.</summary>
    /// <exception cref="IOException">A group has no leader, or refuses.</exception>
    public IReadOnlyList<BackedUpGroup>? TryBegin()
    {
        if (_leaders.Length == 0)
            return [new BackedUpGroup(groups[0].Id, groups[0].Slots, 0)];

        if (AskAll() is not { } held)
            return null;

        _marks = [.. held.Select(one => one.Mark)];
        try
        {
            return Divide([.. held.Select(one => one.Group)]);
        }
        catch (FormatException exception)
        {
            Obstacle = exception.Message; // one was restored, and the others are about to tell it what has changed
            return null;
        }
    }

    /// <summary>A leader lets keys go on after two seconds, unless it is asked again.</summary>
    public void Prolong()
    {
        try
        {
            AskAll();
        }
        catch (IOException)
        {
            // Whether that has done harm shows at the end.
        }
    }

    /// <summary>Whether no key or slot has changed its group since <see cref="TryBegin"/>.</summary>
    /// <exception cref="IOException">A group has no leader, or refuses.</exception>
    public bool HasHeld()
    {
        Obstacle = "slots have moved while the files were made";
        return AskAll() is { } held && held.Select(one => one.Mark).SequenceEqual(_marks);
    }

    public void Dispose() => Array.ForEach(_leaders, leader => leader.Dispose());

    private List<BackedUpGroup>? Divide(ShardGroup[] all)
    {
        SlotPlan plan = new(all);
        int[] taken = [.. plan.Unfinished.SelectMany(batch => batch.Slots)];
        foreach ((int number, ShardGroup group) in all.Index())
        {
            if (plan.SlotsOf(number).Except(taken).Any(slot => group.RangeOf(slot, SlotRole.Migrating).IsValid))
            {
                Obstacle = $"slots of group {group.Id[..8]} are on their way to a group that does not answer, and may "
                    + "have some of their keys: start it, or take them back with reshard --back";
                return null;
            }
        }

        return [.. all.Select((group, number) => new BackedUpGroup(group.Id, SlotText.Of(plan.SlotsOf(number)), 0)
        {
            Arriving = SlotText.Of(plan.ArrivingAt(number)),
        })];
    }

    /// <summary>All are asked, also behind one that is not ready: else they might never be at once.</summary>
    private List<(string Mark, ShardGroup Group)>? AskAll()
    {
        List<(string, ShardGroup)> held = [.. _leaders.Select(Ask).OfType<(string, ShardGroup)>()];
        return held.Count == _leaders.Length ? held : null;
    }

    private (string Mark, ShardGroup Group)? Ask(LeaderLink leader)
    {
        RespReply reply = leader.Call("RAFT.SHARDGROUP", "HOLD");
        if (reply.IsError && reply.Text == MigrationBusy)
        {
            Obstacle = $"{leader.Address} does not come to an end with the keys that it moves";
            return null;
        }

        // Release 0.1.0 holds nothing, and tells its slots in the same form.
        bool holds = !reply.IsError;
        reply = holds ? reply : leader.Call("RAFT.SHARDGROUP", "STATE");
        if (reply.IsError || reply.Items is not [var mark, var own, ..] || ShardGroup.Parse(own) is not { } group)
            throw new NodeRefusalException(leader.Address, reply.IsError ? reply.Text : $"{reply}");

        if (holds || group.Ranges.All(range => range.Role != SlotRole.Migrating))
            return (mark.Text, group);

        Obstacle = "slots are moving from group to group: try again when that is done (reshard)";
        return null;
    }
}
