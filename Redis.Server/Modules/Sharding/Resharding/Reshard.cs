using System.Diagnostics;
using System.Globalization;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// reshard and rebalance: give slots to other groups while clients work. They keep no state themselves: the groups
/// know what is moving, so the next run continues where this one ended.
/// </summary>
internal sealed class Reshard
{
    private static readonly TimeSpan ReportInterval = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan AgreementLimit = TimeSpan.FromSeconds(15);

    private readonly ReshardArguments _wanted;
    private readonly TextWriter _output;
    private readonly CancellationToken _stop;
    private readonly List<GroupLink> _groups;
    private readonly SlotPlan _plan;
    private readonly long _start = Stopwatch.GetTimestamp();
    private long _session = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
    private long _reported;
    private long _keys;
    private int _slots;

    private Reshard(ReshardArguments wanted, List<GroupLink> groups, TextWriter output, CancellationToken stop)
    {
        (_wanted, _groups, _output, _stop) = (wanted, groups, output, stop);
        _plan = PlanOnceAgreed();
    }

    /// <summary>Answers the exit code: 0 once all slots are where they were wanted, and all groups know it.</summary>
    public static int Run(ReshardArguments wanted, TextWriter output, CancellationToken stop)
    {
        List<GroupLink> groups = [];
        try
        {
            GroupLink.FindAll(wanted.Access, wanted.Addresses, wanted.Reverts, groups);
            foreach (GroupLink gone in groups.Where(group => group.IsGone && group.Group.Ranges.Count == 0
                && !wanted.Reverts).ToArray())
            {
                output.WriteLine($"{gone.Name} does not answer and has no slots: the others forget it");
                groups.Remove(gone);
            }

            new Reshard(wanted, groups, output, stop).Run();
            return ExitCode.Success;
        }
        catch (Exception exception) when (exception is IOException or OperationCanceledException)
        {
            output.WriteLine(exception is IOException ? $"{wanted.Command} failed: {exception.Message}" : "stopped");
            output.WriteLine("No key is lost. Run it again to continue, or \"reshard HOST:PORT --back\" to undo the unfinished move.");
            return ExitCode.CommandFailed;
        }
        finally
        {
            groups.ForEach(group => group.Dispose());
            output.Flush();
        }
    }

    /// <summary>
    /// A group that was restored names the slots that it had then, until the others have told it what has changed. They
    /// may be gone.
    /// </summary>
    private SlotPlan PlanOnceAgreed()
    {
        while (true)
        {
            bool isLast = Stopwatch.GetElapsedTime(_start) >= AgreementLimit;
            try
            {
                if (_groups.Find(group => group.IsRestored) is not { } restored)
                    return new SlotPlan([.. _groups.Select(group => group.Group)]);

                if (isLast)
                {
                    throw new IOException($"{restored.Name} was restored, and has not heard from all other groups. Start "
                        + "them, or send it RAFT.SHARDGROUP RESUME if they are lost");
                }
            }
            catch (FormatException exception)
            {
                if (isLast)
                    throw new IOException(exception.Message, exception);
            }

            _stop.WaitHandle.WaitOne(Pause);
            foreach (GroupLink group in _groups.Where(group => !group.IsGone))
                group.Refresh();
        }
    }

    private void Run()
    {
        foreach (GroupLink gone in _groups.Where(group => group.IsGone))
        {
            _output.WriteLine($"{gone.Name} does not answer: slots that were on their way there go back without it. Keys that "
                + "had arrived there are missing from now on");
        }

        foreach (SlotBatch unfinished in _plan.Unfinished)
        {
            _output.WriteLine($"{unfinished.Slots.Count} slots were on their way from {Name(unfinished.From)} to "
                + $"{Name(unfinished.To)}{(_wanted.Reverts ? ": they go back" : "")}");
            if (_wanted.IsDryRun)
                _plan.End(_wanted.Reverts ? unfinished.Back : unfinished);
            else
                Move(_wanted.Reverts ? TurnBack(unfinished) : unfinished);
        }

        if (!_wanted.Reverts)
        {
            IReadOnlyList<SlotBatch> batches = _wanted.Slots.Count > 0
                ? _plan.Give(_wanted.Slots, Find(_wanted.To)) : _plan.Spread(Weights());
            foreach (IGrouping<(int From, int To), SlotBatch> way in batches.GroupBy(batch => (batch.From, batch.To)))
            {
                _output.WriteLine($"{way.Sum(batch => batch.Slots.Count)} slots go from {Name(way.Key.From)} to {Name(way.Key.To)}");
                foreach (SlotBatch batch in way)
                {
                    if (_wanted.IsDryRun)
                        _plan.End(batch);
                    else
                        Move(batch);
                }
            }
        }

        if (_wanted.IsDryRun)
        {
            _output.WriteLine("This was a dry run, and nothing has moved. The result would be");
        }
        else
        {
            foreach (int group in Enumerable.Range(0, _groups.Count).Where(group => !_groups[group].IsGone))
                Tell(group);

            Report($"done in {Stopwatch.GetElapsedTime(_start).TotalSeconds:0.0} s: {_keys} keys moved");
        }

        foreach ((GroupLink group, int number) in _groups.Select((group, number) => (group, number)))
            _output.WriteLine($"  {group.Name}: {_plan.CountOf(number)} slots");
    }

    /// <summary>The weight of each group: 1 where none was given.</summary>
    private double[] Weights()
    {
        double[] weights = [.. _groups.Select(_ => 1.0)];
        foreach ((string group, double weight) in _wanted.Weights)
            weights[Find(group)] = weight;

        return weights.Sum() > 0 ? weights : throw new IOException("at least one group needs a weight above 0");
    }

    /// <summary>
    /// The group that gets the slots is always told first: so there is always one that serves them, and the other one
    /// sends clients there.
    /// </summary>
    private void Move(SlotBatch batch)
    {
        _stop.ThrowIfCancellationRequested();
        if (batch.From != SlotPlan.Nobody)
        {
            _groups[batch.To].RefreshNodes();
            _groups[batch.From].RefreshNodes();
            _plan.Begin(batch);
            _session++;
            Tell(batch.To);
            Tell(batch.From);
            Drain(batch.From, batch.Slots);
        }

        _plan.End(batch);
        Tell(batch.To);
        if (batch.From != SlotPlan.Nobody)
            Tell(batch.From);

        _slots += batch.Slots.Count;
        ReportSometimes();
    }

    /// <summary>Reverses a move. Keys that may have arrived already are moved there first.</summary>
    private SlotBatch TurnBack(SlotBatch batch)
    {
        while (true)
        {
            _plan.Begin(batch.Back);
            _session++;
            if (TryTell(batch.From) is not { } refusal)
            {
                Tell(batch.To);
                return batch.Back;
            }

            if (!refusal.Contains("repeat MIGRATE", StringComparison.Ordinal))
                throw new IOException($"{Name(batch.From)} answers: {refusal}");

            _plan.Begin(batch);
            Tell(batch.To);
            Tell(batch.From);
            Drain(batch.From, batch.Slots);
        }
    }

    /// <summary>Moves all keys of some slots away from a group.</summary>
    private void Drain(int group, IReadOnlyList<int> slots)
    {
        string text = string.Join(',', SlotText.Of(slots));
        long progress = Stopwatch.GetTimestamp();
        while (true)
        {
            _stop.ThrowIfCancellationRequested();
            long start = Stopwatch.GetTimestamp();
            RespReply reply = _groups[group].Call("RAFT.SHARDGROUP", "MIGRATE", text);
            if (reply.IsError)
            {
                // A migration of before is not over: a large value takes its time.
                if (reply.Text == KeyMigration.BusyError)
                    progress = start;

                if (reply.Text == ShardState.UnfinishedMoveError || Stopwatch.GetElapsedTime(progress) > Patience)
                    throw new IOException($"{Name(group)} answers: {reply.Text}");

                // The other group may have no leader yet.
                _stop.WaitHandle.WaitOne(Pause);
                continue;
            }

            int moved = int.Parse(reply.Text, CultureInfo.InvariantCulture);
            if (moved == 0)
                return;

            progress = Stopwatch.GetTimestamp();
            _keys += moved;
            if (_wanted.KeysPerSecond > 0
                && TimeSpan.FromSeconds((double)moved / _wanted.KeysPerSecond) - Stopwatch.GetElapsedTime(start)
                    is { Ticks: > 0 } early)
            {
                _stop.WaitHandle.WaitOne(early);
            }

            ReportSometimes();
        }
    }

    private void ReportSometimes()
    {
        if (Stopwatch.GetElapsedTime(_start) > _reported * ReportInterval)
        {
            _reported = (long)(Stopwatch.GetElapsedTime(_start) / ReportInterval) + 1;
            Report($"{_slots} slots and {_keys} keys moved, {_keys / Stopwatch.GetElapsedTime(_start).TotalSeconds:0} keys a second");
        }
    }

    private void Tell(int group)
    {
        if (TryTell(group) is { } refusal)
            throw new IOException($"{Name(group)} answers: {refusal}");
    }

    /// <summary>Tells a group who has which slots; null, or its error.</summary>
    private string? TryTell(int group) => _groups[group].Assign(
        _plan.Words([.. _groups.Select(one => one.Group)], _session), _plan.RangesOf(group, _session),
        _groups.Max(one => one.Latest));

    private int Find(string name)
    {
        int[] found = [.. Enumerable.Range(0, _groups.Count).Where(i => _groups[i].IsCalled(name))];
        return found is [int group] ? group
            : throw new IOException($"{(found.Length == 0 ? "no group is" : "several groups are")} called {name}: "
            + $"there are {string.Join(", ", _groups.Select(one => one.Name))}");
    }

    private string Name(int group) => group == SlotPlan.Nobody ? "nobody" : _groups[group].Name;

    private void Report(string text)
    {
        _output.WriteLine(text);
        _output.Flush();
    }
}
