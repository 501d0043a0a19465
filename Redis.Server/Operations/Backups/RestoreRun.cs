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
    private IReadOnlyList<(RestoreTarget Target, IReadOnlyList<string> Slots)> _shares = [];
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
        Assign(_shares);

        // All at once: groups tell each other their users, among which this program's own need not be.
        Task<string>[] ending = [.. _targets.Select(target => Task.Run(target.End))];
        string[] keys = Task.WhenAll(ending).GetAwaiter().GetResult();
        _isDone = true;
        foreach ((RestoreTarget target, string count) in _targets.Zip(keys))
            output($"  {target.Group.Id[..8]} ({target.Group.Addresses[0]}): {count} keys");
    }

    /// <summary>What a backup has.</summary>
    public static void Describe(BackupContents contents, Action<string> output)
    {
        output($"from {contents.Time.ToString("yyyy-MM-dd HH:mm:ss 'UTC'", CultureInfo.InvariantCulture)}");
        foreach (BackedUpGroup group in contents.Groups)
            output($"  {group.Id[..8]}: slots {string.Join(' ', group.Slots)}, {InfoText.Human(group.Size)}");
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
            _shares = [.. contents.Groups.Select(saved => (places[saved.Id], saved.Slots))];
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

    private static void Assign(IReadOnlyList<(RestoreTarget Target, IReadOnlyList<string> Slots)> shares)
    {
        List<string> words = [Text(shares.Count)];
        foreach ((RestoreTarget target, IReadOnlyList<string> slots) in shares)
        {
            MappedGroup group = target.Group;
            words.AddRange([group.Id, Text(slots.Count), Text(group.Nodes.Count)]);
            foreach (string[] ends in slots.Select(range => range.Split('-')))
                words.AddRange([ends[0], ends[^1], "1", "0"]);

            words.AddRange(group.Nodes.SelectMany(node => new[] { node.Id, node.Address }));
        }

        foreach ((RestoreTarget target, _) in shares)
            target.Assign(words);
    }

    private static string Text(int number) => number.ToString(CultureInfo.InvariantCulture);
}
