using System.Globalization;
using Redis.Server.Server;

namespace Redis.Server.Operations;

/// <summary>
/// Gives the groups of a cluster the data, users, scripts and slots of a backup. The clients of a group see either what
/// it had before, or all of the backup.
/// </summary>
/// <param name="wanted">What was asked for.</param>
/// <param name="output">For a person.</param>
/// <param name="stop">Ends it; the groups keep what they had.</param>
internal sealed class RestoreRun(BackupArguments wanted, Action<string> output, CancellationToken stop) : IDisposable
{
    private const string AllSlots = "0-16383";

    private readonly List<RestoreTarget> _targets = [];
    private IReadOnlyList<RestoreTarget> _inOrder = [];
    private SlotPlan? _plan;
    private bool _isDone;

    /// <exception cref="IOException">Nothing was restored; the message says why.</exception>
    public void Run(IBackupStore store, string name)
    {
        output($"restoring {name}");
        Dictionary<string, RestoreTarget> places = [];
        store.Read(name, stream => BackupArchive.Read(stream, contents =>
        {
            Describe(contents);
            Prepare(contents, places);
        }, (group, piece) =>
        {
            stop.ThrowIfCancellationRequested();
            places[group.Id].Send(piece);
        }));
        _targets.ForEach(target => target.Check());
        stop.ThrowIfCancellationRequested();

        // Not before: groups that keep their keys, because the backup is damaged, have to keep their slots.
        if (_plan is not null)
            Assign(_plan);

        // All at once: groups tell each other their users, among which this program's own need not be.
        Task<string>[] ending = [.. _targets.Select(target => Task.Run(target.End))];
        string[] keys = Task.WhenAll(ending).GetAwaiter().GetResult();
        _isDone = true;
        foreach ((RestoreTarget target, string count) in _targets.Zip(keys))
            output($"  {target.Group.Id[..8]} ({target.Group.Addresses[0]}): {count} keys");

        if (_plan?.Unfinished is [_, ..] moves)
            FinishMoves(moves);
    }

    /// <summary>What a backup has.</summary>
    public static void Describe(BackupContents contents, Action<string> output)
    {
        output($"from {contents.Time.ToString("yyyy-MM-dd HH:mm:ss 'UTC'", CultureInfo.InvariantCulture)}");
        foreach (BackedUpGroup group in contents.Groups)
        {
            string arriving = group.Arriving.Count > 0 ? $", taking over {string.Join(' ', group.Arriving)}" : "";
            output($"  {group.Id[..8]}: slots {string.Join(' ', group.Slots)}{arriving}, {InfoText.Human(group.Size)}");
        }
    }

    public void Dispose()
    {
        foreach (RestoreTarget target in _targets)
        {
            if (!_isDone)
                target.GiveUp();

            target.Dispose();
        }
    }

    private void Describe(BackupContents contents) => Describe(contents, output);

    /// <summary>Finds a place for each group of the backup.</summary>
    private void Prepare(BackupContents contents, Dictionary<string, RestoreTarget> places)
    {
        if (wanted.Groups.Count > contents.Groups.Count)
        {
            throw new IOException($"the backup has {contents.Groups.Count} groups, and {wanted.Groups.Count} are named: "
                + "nodes of one group stand together, with commas between them");
        }

        GroupFounding founding = new(wanted.Access, output);
        foreach (IReadOnlyList<string> nodes in wanted.Groups)
            founding.Ensure(nodes);

        List<MappedGroup> groups = [.. ClusterMap.Ask(wanted.Access, wanted.Groups)];
        if (groups.Count != contents.Groups.Count)
        {
            throw new IOException($"the backup has {contents.Groups.Count} groups, and there are {groups.Count} at these addresses: "
                + "name the nodes of as many groups, and rebalance afterwards");
        }

        // A group that is still there gets its own data back.
        foreach (BackedUpGroup saved in contents.Groups.OrderBy(saved => !groups.Exists(group => group.Id == saved.Id)))
        {
            MappedGroup place = groups.Find(group => group.Id == saved.Id) ?? groups[0];
            groups.Remove(place);
            RestoreTarget target = new(wanted.Access, place);
            _targets.Add(target);
            places.Add(saved.Id, target);
        }

        bool isAlone = contents.Groups is [var only] && only.Slots is [AllSlots] && _targets[0].Group.Slots is [AllSlots];
        if (!isAlone)
        {
            _targets.ForEach(target => target.EnsureSharding());
            _inOrder = [.. contents.Groups.Select(saved => places[saved.Id])];
            _plan = contents.Plan();
        }

        _targets.ForEach(Begin);
    }

    private void Begin(RestoreTarget target)
    {
        try
        {
            target.Begin(wanted.Replaces);
        }
        catch (NodeRefusalException refusal) when (refusal.Answer.EndsWith("keys", StringComparison.Ordinal))
        {
            throw new IOException($"{refusal.Message}. With --replace they are lost", refusal);
        }
    }

    private void Assign(SlotPlan plan)
    {
        IReadOnlyList<string> words = plan.Words(
            [.. _inOrder.Select(target => target.Group.With([]))], DateTimeOffset.UtcNow.ToUnixTimeMilliseconds());
        foreach (RestoreTarget target in _inOrder)
            target.Assign(words);
    }

    /// <summary>All keys are served whether or not this succeeds; it may not be able to log in any more.</summary>
    private void FinishMoves(IReadOnlyList<SlotBatch> moves)
    {
        using StringWriter said = new();
        ReshardArguments finish =
            ReshardArguments.ToFinish(wanted.Access, _inOrder[moves[0].To].Group, moves[0].Slots[0]);
        int count = moves.Sum(move => move.Slots.Count);
        output(Reshard.Run(finish, said, stop) == ExitCode.Success
            ? $"{count} slots that were on their way have arrived"
            : $"{count} slots are still on their way; rebalance or reshard goes on with them:\n{said}".TrimEnd());
    }
}
