using System.Globalization;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// The reshard and rebalance tools, which move slots between groups while clients work. They are stateless: the groups
/// record which slots are migrating, so the next run continues an interrupted one. The plan is the tool's own slot
/// table, which names groups by their index in _groups. A change to it has no effect until the table is sent.
/// </summary>
internal sealed class Reshard
{
    private static readonly TimeSpan ReportInterval = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan StallTimeout = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan ConvergenceTimeout = TimeSpan.FromSeconds(15);

    private readonly ReshardArguments _arguments;
    private readonly TextWriter _output;
    private readonly CancellationToken _stop;
    private readonly List<GroupLink> _groups;
    private readonly SlotPlan _plan;
    private readonly long _start = Platform.Timestamp;

    // The migration session id, which is new for each batch. The target refuses imports that carry another id.
    private long _session = Platform.UnixMilliseconds;

    // The next progress report is due this many ReportIntervals after the start.
    private long _nextReportInterval;
    private long _movedKeys;
    private int _movedSlots;
    private bool _hasBegunMoving;

    private Reshard(ReshardArguments arguments, List<GroupLink> groups, TextWriter output, CancellationToken stop)
    {
        _arguments = arguments;
        _groups = groups;
        _output = output;
        _stop = stop;
        _plan = PlanOnceConverged();
        _hasBegunMoving = _plan.Unfinished.Count > 0;
    }

    /// <summary>Returns the exit code: 0 once all slots have moved and all groups know it.</summary>
    public static int Run(ReshardArguments arguments, TextWriter output, CancellationToken stop)
    {
        List<GroupLink> groups = [];
        Reshard? reshard = null;
        try
        {
            GroupLink.FindAll(arguments.Access, arguments.Addresses, allowsUnreachable: arguments.Reverts, groups);
            if (!arguments.Reverts)
                ForgetUnreachableEmptyGroups(groups, output);

            reshard = new Reshard(arguments, groups, output, stop);
            if (!arguments.Reverts)
                GroupLink.CheckGrowth(groups);

            reshard.Run();
            return ExitCode.Success;
        }
        catch (Exception exception) when (exception is IOException or OperationCanceledException)
        {
            output.WriteLine(exception is IOException
                ? $"{arguments.Command} failed: {NodeRefusalException.Explain(exception)}" : "stopped");

            // Without a plan, a group that does not answer may be the target of an earlier run's move.
            bool mayBeUnfinished = reshard?._hasBegunMoving ?? groups.Count > 0;
            output.WriteLine(mayBeUnfinished
                ? $"No key is lost. Run it again to continue, or \"reshard {arguments.Addresses[0]} --back\" "
                    + "to undo the unfinished move."
                : "This run has moved nothing.");
            return ExitCode.CommandFailed;
        }
        finally
        {
            groups.ForEach(group => group.Dispose());
            output.Flush();
        }
    }

    private static void ForgetUnreachableEmptyGroups(List<GroupLink> groups, TextWriter output)
    {
        foreach (GroupLink gone in groups.FindAll(group => group.IsUnreachable && group.Group.Ranges.Count == 0))
        {
            output.WriteLine($"{gone.Name} does not answer and has no slots: the others forget it");
            groups.Remove(gone);
        }
    }

    /// <summary>
    /// Waits until groups that were restored from a backup know their slots, and no two groups claim the same slot.
    /// </summary>
    private SlotPlan PlanOnceConverged()
    {
        while (true)
        {
            bool isLastAttempt = Platform.ElapsedSince(_start) >= ConvergenceTimeout;
            try
            {
                if (_groups.Find(group => group.IsRestored) is not { } restored)
                    return new SlotPlan([.. _groups.Select(group => group.Group)]);

                if (isLastAttempt)
                {
                    throw new IOException($"{restored.Name} was restored, and has not heard from all other groups. "
                        + "Start them, or send it RAFT.SHARDGROUP RESUME if they are lost");
                }
            }
            catch (FormatException exception) // SlotPlan has found two groups that serve the same slot
            {
                if (isLastAttempt)
                    throw new IOException(exception.Message, exception);
            }

            Platform.Sleep(RetryDelay, _stop);
            foreach (GroupLink group in _groups.Where(group => !group.IsUnreachable))
                group.Refresh();
        }
    }

    private void Run()
    {
        CompleteUnfinishedMoves();
        if (!_arguments.Reverts)
            MoveRequestedSlots();
        AnnounceResult();
    }

    /// <summary>Finishes the moves of an interrupted run, or undoes them with --back.</summary>
    private void CompleteUnfinishedMoves()
    {
        foreach (GroupLink gone in _groups.Where(group => group.IsUnreachable))
        {
            _output.WriteLine($"{gone.Name} does not answer: slots that were migrating there are taken back. "
                + "Keys that had already moved there are lost");
        }

        foreach (SlotBatch unfinished in _plan.Unfinished)
        {
            int count = unfinished.Slots.Count;
            string were = count == 1 ? "was" : "were";
            string theyGo = count == 1 ? "it goes" : "they go";
            string reversal = _arguments.Reverts ? $": {theyGo} back" : "";
            _output.WriteLine($"{Counted(count, "slot")} {were} migrating from {Name(unfinished.From)}"
                + $" to {Name(unfinished.To)}{reversal}");
            if (_arguments.Reverts && !_arguments.IsDryRun)
                ReverseDirection(unfinished);

            Move(_arguments.Reverts ? unfinished.Reversed : unfinished);
        }
    }

    private void MoveRequestedSlots()
    {
        IReadOnlyList<SlotBatch> batches = _arguments.Slots.Count > 0
            ? _plan.PlanMove(_arguments.Slots, Find(_arguments.To)) : _plan.PlanRebalance(Weights());
        foreach (IGrouping<(int From, int To), SlotBatch> route in batches.GroupBy(batch => (batch.From, batch.To)))
        {
            int count = route.Sum(batch => batch.Slots.Count);
            _output.WriteLine($"{Counted(count, "slot")} {(count == 1 ? "goes" : "go")} "
                + $"from {Name(route.Key.From)} to {Name(route.Key.To)}");
            foreach (SlotBatch batch in route)
                Move(batch);
        }
    }

    /// <summary>Sends the final table to all groups, unless this is a dry run, and prints their shares.</summary>
    private void AnnounceResult()
    {
        if (_arguments.IsDryRun)
        {
            _output.WriteLine("This was a dry run, and nothing has moved. The result would be");
        }
        else
        {
            foreach (int group in Enumerable.Range(0, _groups.Count).Where(group => !_groups[group].IsUnreachable))
                SendTable(group);

            Report($"done in {Platform.ElapsedSince(_start).TotalSeconds:0.0} s: "
                + $"{Counted(_movedKeys, "key")} moved");
        }

        foreach ((int number, GroupLink group) in _groups.Index())
            _output.WriteLine($"  {group.Name}: {Counted(_plan.CountOf(number), "slot")}");
    }

    /// <summary>Each group's weight, which is 1 by default.</summary>
    private double[] Weights()
    {
        double[] weights = [.. _groups.Select(_ => 1.0)];
        foreach ((string group, double weight) in _arguments.Weights)
            weights[Find(group)] = weight;

        return weights.Sum() > 0 ? weights : throw new IOException("at least one group needs a weight above 0");
    }

    /// <summary>
    /// Moves a batch of slots. In the plan, Begin marks them as migrating, and End assigns them to the target. Slots
    /// without an owner (NoGroup) skip the migration. The target group always gets the new table first, so that it
    /// accepts the clients that the source redirects to it.
    /// </summary>
    private void Move(SlotBatch batch)
    {
        if (_arguments.IsDryRun)
        {
            _plan.End(batch);
            return;
        }

        _hasBegunMoving = true;
        _stop.ThrowIfCancellationRequested();
        if (batch.From != SlotPlan.NoGroup)
        {
            _groups[batch.To].RefreshNodes();
            _groups[batch.From].RefreshNodes();

            // An interrupted run may have moved the target's last slots away without telling it. Changes of users and
            // functions do not wait for a group without slots, so it may lack some. Tell it first that it has no slots,
            // so that it catches up before it serves the imported ones.
            bool targetClaimsFormerSlots =
                _groups[batch.To].Group.ServesSlots && _plan.RangesOf(batch.To, _session).Count == 0;
            if (targetClaimsFormerSlots)
                SendTable(batch.To);

            _session++;
            MigrateKeys(batch);
        }

        _plan.End(batch);
        SendTable(batch.To);
        if (batch.From != SlotPlan.NoGroup)
            SendTable(batch.From);

        _movedSlots += batch.Slots.Count;
        ReportProgress();
    }

    /// <summary>
    /// Turns an unfinished migration from A (batch.From) to B (batch.To) around. The caller then moves the keys back.
    /// </summary>
    /// <remarks>
    /// After the reversal, retries reach B first, so B needs the replies that A has stored for RAFT.ONCE. A failed copy
    /// does not stop the reversal, which may be the operator's remedy for that same failure.
    /// </remarks>
    private void ReverseDirection(SlotBatch batch)
    {
        int groupA = batch.From;
        int groupB = batch.To;
        bool areBothReachable = !_groups[groupA].IsUnreachable && !_groups[groupB].IsUnreachable;
        while (true)
        {
            // Copy first, because A may forward the reversed table to B at once.
            bool hasCopiedReplies = areBothReachable && TryCopyStoredReplies(batch);
            _plan.Begin(batch.Reversed);
            _session++;
            if (TrySendTable(groupA) is not { } refusal)
            {
                SendTable(groupB);
                if (hasCopiedReplies)
                    TryCopyStoredReplies(batch); // again, for the replies stored since the first copy

                return;
            }

            bool hasHalfMovedKeys = refusal.Contains(ShardState.RepeatMigrate, StringComparison.Ordinal);
            if (!hasHalfMovedKeys)
                throw new IOException($"{Name(groupA)} answers: {refusal}");

            // An interrupted MIGRATE may have copied keys to B that A still holds, and may have changed since. B would
            // serve those outdated copies. So move all keys to B, which leaves A no such key to refuse the table for.
            MigrateKeys(batch);
        }
    }

    /// <summary>
    /// Makes A (batch.From) copy the slots' tokens and stored replies to B (batch.To), with RAFT.SHARDGROUP TOKENS. If
    /// A cannot, prints a warning and returns false.
    /// </summary>
    private bool TryCopyStoredReplies(SlotBatch batch)
    {
        string[] request =
            ["RAFT.SHARDGROUP", "TOKENS", string.Join(',', SlotText.Format(batch.Slots)), _groups[batch.To].Group.Id];
        long start = Platform.Timestamp;
        while (_groups[batch.From].Call(request) is { IsError: true } reply)
        {
            if (Platform.ElapsedSince(start) > ConvergenceTimeout)
            {
                Report($"{Name(batch.From)} cannot send its stored replies, so a retry with a token may run twice "
                    + $"until the slots are back: {reply.Text}");
                return false;
            }

            Platform.Sleep(RetryDelay, _stop);
        }

        return true;
    }

    /// <summary>Marks the slots as migrating in both groups, and migrates all their keys.</summary>
    private void MigrateKeys(SlotBatch batch)
    {
        _plan.Begin(batch);
        SendTable(batch.To);
        SendTable(batch.From);
        string text = string.Join(',', SlotText.Format(batch.Slots));
        long lastProgress = Platform.Timestamp;
        while (true)
        {
            _stop.ThrowIfCancellationRequested();
            long start = Platform.Timestamp;
            RespReply reply = _groups[batch.From].Call("RAFT.SHARDGROUP", "MIGRATE", text);
            if (reply.IsError)
            {
                // BusyError means that an earlier migration is still copying a large value, so it counts as progress.
                if (reply.Text == KeyMigration.BusyError)
                    lastProgress = start;

                // UnfinishedMoveError means that a group was restored during the move, which needs --back and not a
                // retry.
                if (reply.Text == ShardState.UnfinishedMoveError
                    || Platform.ElapsedSince(lastProgress) > StallTimeout)
                {
                    throw new IOException($"{Name(batch.From)} answers: {reply.Text}");
                }

                // The target may be electing a leader.
                Platform.Sleep(RetryDelay, _stop);
                continue;
            }

            // Each call moves some keys and replies with their number, which is 0 once none is left.
            int moved = int.Parse(reply.Text, CultureInfo.InvariantCulture);
            if (moved == 0)
                return;

            lastProgress = Platform.Timestamp;
            _movedKeys += moved;
            if (_arguments.KeysPerSecond > 0)
                Throttle(moved, start);

            ReportProgress();
        }
    }

    private void Throttle(int movedKeys, long start)
    {
        TimeSpan allotted = TimeSpan.FromSeconds((double)movedKeys / _arguments.KeysPerSecond);
        TimeSpan delay = allotted - Platform.ElapsedSince(start);
        if (delay > TimeSpan.Zero)
            Platform.Sleep(delay, _stop);
    }

    private void ReportProgress()
    {
        if (Platform.ElapsedSince(_start) > _nextReportInterval * ReportInterval)
        {
            _nextReportInterval = (long)(Platform.ElapsedSince(_start) / ReportInterval) + 1;
            Report($"{Counted(_movedSlots, "slot")} and {Counted(_movedKeys, "key")} moved, "
                + $"{_movedKeys / Platform.ElapsedSince(_start).TotalSeconds:0} keys a second");
        }
    }

    private void SendTable(int group)
    {
        if (TrySendTable(group) is { } refusal)
            throw new IOException($"{Name(group)} answers: {refusal}");
    }

    /// <summary>Sends a group the planned table. Returns null, or its error reply.</summary>
    private string? TrySendTable(int group) => _groups[group].Assign(
        _plan.ToReplaceArguments([.. _groups.Select(one => one.Group)], _session), _plan.RangesOf(group, _session),
        _groups.Max(one => one.HighestSlotVersion));

    private int Find(string name)
    {
        int[] found = [.. Enumerable.Range(0, _groups.Count).Where(i => _groups[i].Matches(name))];
        if (found.Length == 1)
            return found[0];

        string problem = found.Length == 0 ? "no group is" : "several groups are";
        string names = string.Join(", ", _groups.Select(one => one.Name));
        throw new IOException($"{problem} called {name}: there are {names}");
    }

    private string Name(int group) => group == SlotPlan.NoGroup ? "nobody" : _groups[group].Name;

    private static string Counted(long count, string noun) => count == 1 ? $"1 {noun}" : $"{count} {noun}s";

    private void Report(string text)
    {
        _output.WriteLine(text);
        _output.Flush();
    }
}
