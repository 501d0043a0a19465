using Raft.Core;
using Redis.Server.Engine;
using Redis.Server.Frontend;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Shards;

/// <summary>
/// Groups that tell each other what they know, an operator who moves slots between them, and disks that are restored.
/// </summary>
internal sealed class SimulatedGroups : IDisposable
{
    private readonly Random _random;
    private readonly List<SimulatedGroup> _groups = [];
    private readonly RdbExtras[] _saved;
    private readonly HashSet<int> _down = [];
    private long _session;
    private int _restored;

    public SimulatedGroups(Random random, int count)
    {
        _random = random;
        for (int i = 0; i < count; i++)
        {
            _groups.Add(new SimulatedGroup(new string((char)('a' + i), 32),
                i == 0 ? [new SlotRange(0, KeySlot.Count - 1, SlotRole.Stable, 0)] : []));
        }

        foreach (SimulatedGroup group in _groups)
        {
            foreach (SimulatedGroup other in _groups.Where(other => other != group))
            {
                group.Apply(new ShardWriter(ShardAction.Add).Text(group.Id)
                    .Group(new ShardGroup(other.Id, other.State.Table?.Own.Ranges ?? [], [other.Node])));
            }

            NoteNodes(group);
        }

        _saved = [.. _groups.Select(group => group.Save())];
    }

    public IReadOnlyList<SimulatedGroup> Groups => _groups;

    public SimulatedGroup Any => _groups[_random.Next(_groups.Count)];

    public void Dispose() => _groups.ForEach(group => group.Dispose());

    /// <summary>Time passes: not all clocks say the same.</summary>
    public void Advance(long now)
    {
        foreach (SimulatedGroup group in _groups)
            group.Clock = Math.Max(group.Clock, now + _random.Next(50));
    }

    public void Save(int group) => _saved[group] = _groups[group].Save();

    /// <summary>A group does not answer, or does again.</summary>
    public void Toggle(int group)
    {
        if (!_down.Remove(group) && _down.Count == 0)
            _down.Add(group);
    }

    /// <summary>A group goes on from an older state, as itself or as a new one.</summary>
    public void Restore(int which, bool isNew)
    {
        SimulatedGroup lost = _groups[which];
        string id = isNew ? $"{lost.Id[..28]}{++_restored:x4}" : lost.Id;
        SimulatedGroup restored = new(id, _saved[which]) { Clock = lost.Clock };
        lost.Dispose();
        _groups[which] = restored;
        NoteNodes(restored);
        _saved[which] = restored.Save();
    }

    /// <summary>One group tells another what that does not know, as the leader's messenger does.</summary>
    public bool Tell(int from, int to)
    {
        if (from == to || _down.Contains(from) || _down.Contains(to))
            return false;

        (SimulatedGroup teller, SimulatedGroup listener) = (_groups[from], _groups[to]);
        GroupDigest theirs = GroupDigest.Read(GroupDigest.Write(listener.State.Table!, listener.State.Items));
        ShardGroup? known = teller.State.Table!.Groups.FirstOrDefault(
            group => theirs.Successors.GetValueOrDefault(group.Id) == theirs.Group);
        if (known is not null)
        {
            teller.Apply(new ShardWriter(ShardAction.Succeed).Text(known.Id).Text(theirs.Group));
            return true;
        }

        if (listener.State.Table!.Find(teller.Id) is null)
            return false;

        bool isNews = TableMerge.IsNews(teller.State.Table!, theirs);
        if (isNews)
            listener.Apply(new ShardWriter(ShardAction.Table).Table(teller.State.Table!));

        if (teller.State.Items.TellTo(theirs) is not { } items)
            return isNews;

        listener.Apply(items);
        return true;
    }

    /// <summary>All can talk, until there is no news; false: that does not end.</summary>
    public bool Settle()
    {
        _down.Clear();
        for (int round = 0; round < 20; round++)
        {
            bool hasNews = false;
            for (int i = 0; i < _groups.Count * _groups.Count; i++)
                hasNews |= Tell(i / _groups.Count, i % _groups.Count);

            if (!hasNews)
                return true;
        }

        return false;
    }

    /// <summary>reshard, which may be stopped at each step, while groups tell each other.</summary>
    public bool Move(int to, int firstSlot, bool isStopped)
    {
        int[] there = [.. Enumerable.Range(0, _groups.Count).Where(group => !_down.Contains(group))];
        IReadOnlyList<SlotRange>[] known = [.. _groups.Select(group => group.State.Table!.Own.Ranges)];
        long[] revisions = [.. _groups.Select(group => group.State.Revision)];
        SlotPlan plan;
        try
        {
            plan = new SlotPlan([.. _groups.Select(group => group.State.Table!.Own)]);
        }
        catch (FormatException)
        {
            return false; // one was restored, and does not know yet what has changed
        }

        foreach (SlotBatch batch in plan.Unfinished
            .Concat(plan.Give(Enumerable.Range(firstSlot, 100), to)))
        {
            if (batch.From == SlotPlan.Nobody || !there.Contains(batch.From) || !there.Contains(batch.To))
                return false;

            plan.Begin(batch);
            _session++;
            if (!Assign(batch.To) || !Assign(batch.From))
                return false;

            plan.End(batch);
            if (!Assign(batch.To) || !Assign(batch.From))
                return false;
        }

        return true;

        bool Assign(int which)
        {
            while (_random.Next(3) == 0)
                Tell(_random.Next(_groups.Count), _random.Next(_groups.Count));

            if (isStopped && _random.Next(4) == 0)
                return false;

            SimulatedGroup group = _groups[which];
            IReadOnlyList<SlotRange> wanted = plan.RangesOf(which, _session);
            List<ShardGroup> groups = [.. _groups.Select((one, number) =>
                new ShardGroup(one.Id, plan.RangesOf(number, _session), [one.Node]))];
            string refusal;
            IReadOnlyList<SlotRange> before = known[which];
            do
            {
                refusal = group.Apply(new ShardWriter(ShardAction.ReplaceIf).Number(revisions[which]).Text(group.Id)
                    .Groups(groups).Number(there.Max(one => _groups[one].State.Table!.Latest)));
                (revisions[which], known[which]) = (group.State.Revision, group.State.Table!.Own.Ranges);
            }
            while (refusal == ShardState.OutdatedError && SlotRange.AreSame(known[which], before));

            return refusal is not ("" or ShardState.OutdatedError) ? throw new InvalidOperationException(refusal)
                : SlotRange.AreSame(known[which], wanted); // or it knows better
        }
    }

    private static void NoteNodes(SimulatedGroup group) => group.Apply(
        new ShardWriter(ShardAction.Nodes).Text(group.Id).Nodes([group.Node]).Entry(EntryId.None));
}
