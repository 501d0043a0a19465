using Redis.Server.Data;
using Redis.Server.Scripting;
using Redis.Server.Security;

namespace Redis.Server.Shards;

/// <summary>
/// Users, functions and scripts that clients gave to one group, and which the others are to have, too. Each has the time
/// of its last change, and the latest change wins everywhere: so groups can tell each other at any time, in any order,
/// and as often as they like. Part of the replicated state; application's turn only.
/// </summary>
internal sealed class CommonItems(CommandContext context, ShardState state) : ICommonItems, ISnapshotPart
{
    private const string Field = "raft-common";

    // by their kind's number and their name
    private readonly SortedDictionary<string, Change> _changes = new(StringComparer.Ordinal);

    /// <summary>The users of the cluster; null where nobody has any.</summary>
    public SharedUsers? Users { get; set; }

    /// <summary>How many changes clients of this group have made.</summary>
    public long Latest { get; private set; }

    /// <summary>The number of the change that the current reply is about; 0: none.</summary>
    public long Awaited { get; set; }

    /// <summary>Told that there is one more.</summary>
    public Action Added { get; set; } = () => { };

    /// <summary>Of each the time of its last change, as <see cref="Knowledge"/> has it.</summary>
    public IReadOnlyCollection<(string Key, long Time)> Times => [.. _changes.Select(pair => (pair.Key, pair.Value.Time))];

    private Scripts Scripts => context.Scripts;

    /// <summary>
    /// There are other groups from now on, or a backup was restored: all that is here is news, and so is what is gone.
    /// </summary>
    /// <param name="isFirst">Whether this group was there first; what one that joins had before yields.</param>
    public void Begin(bool isFirst)
    {
        foreach ((CommonKind kind, string name) in All().Union(_changes.Keys.Select(key => (KindOf(key), key[1..])))
            .ToArray())
        {
            Note(kind, name, isFirst ? context.Now : 0);
        }
    }

    /// <summary>A client of this group has changed something.</summary>
    public void Changed(CommonKind kind, string name)
    {
        if (!state.HasOthers)
            return;

        // a script never changes: to load it again is no news
        if (kind != CommonKind.Script || !_changes.ContainsKey(KeyOf(kind, name)))
            Note(kind, name, context.Now);

        Awaited = Math.Max(Awaited, _changes[KeyOf(kind, name)].Number);
    }

    /// <summary>
    /// Whether something is as another group has made it, and no client of this one has said it yet. Cluster clients
    /// give all groups the same command: the ones behind the first find it done, and are to succeed all the same.
    /// </summary>
    public bool IsDoneAlready(CommonKind kind, string name)
    {
        string key = KeyOf(kind, name);
        if (!_changes.TryGetValue(key, out Change change) || !change.IsForeign)
            return false;

        _changes[key] = change with { IsForeign = false };
        return true;
    }

    /// <summary>The entry that gives another group what it does not have, or not as it is here; null: it has all.</summary>
    /// <param name="theirs">What it has: the times of <see cref="Times"/>; then as if it had been told all.</param>
    public ShardWriter? TellTo(Dictionary<string, long> theirs)
    {
        List<CommonItem> missing = [];
        foreach ((string key, Change change) in _changes)
        {
            if (theirs.TryGetValue(key, out long known) && known >= change.Time)
                continue;

            missing.Add(new CommonItem(KindOf(key), key[1..], change.Time, ValueOf(KindOf(key), key[1..])));
            theirs[key] = change.Time;
        }

        if (missing.Count == 0)
            return null;

        ShardWriter entry = new ShardWriter(ShardAction.Common).Text(state.Table!.Own.Id).Number(Latest)
            .Count(missing.Count);
        foreach (CommonItem item in missing.OrderBy(item => item.Value is not null))
            entry.Item(item); // what is gone comes first: its functions may be in another library

        return entry;
    }

    /// <summary>Takes over what another group says; an error reply where something cannot be had here, or nothing.</summary>
    public string Hear(ref ShardReader reader)
    {
        _ = (reader.Text(), reader.Number());
        string error = "";
        for (int left = reader.Count(); left > 0; left--)
        {
            CommonItem item = reader.Item();
            string key = KeyOf(item.Kind, item.Name);
            if (_changes.TryGetValue(key, out Change known) && item.Time <= known.Time)
                continue;

            _changes[key] = new Change(item.Time, 0, IsForeign: true);
            error = Set(item) is { Length: > 0 } objection ? objection : error;
        }

        return error;
    }

    public void Clear()
    {
        _changes.Clear();
        Latest = 0;
    }

    public void Save(RdbExtras extras)
    {
        if (_changes.Count == 0)
            return;

        ShardWriter writer = new ShardWriter().Number(Latest).Count(_changes.Count);
        foreach ((string key, Change change) in _changes)
        {
            writer.Text(key).Number(change.Time).Number(change.Number).Byte(change.IsForeign ? (byte)1 : (byte)0);
        }

        writer.Count(0); // here the release before has noted what it had heard
        extras.Add(Field, writer.ToArray());
    }

    public void Restore(RdbExtras extras)
    {
        Clear();
        ShardReader.Restore(extras, Field, (ref ShardReader reader) =>
        {
            Latest = reader.Number();
            for (int left = reader.Count(); left > 0; left--)
                _changes.Add(reader.Text(), new Change(reader.Number(), reader.Number(), reader.Byte() != 0));
        });
    }

    private static string KeyOf(CommonKind kind, string name) => (char)('0' + (int)kind) + name;

    private static CommonKind KindOf(string key) => (CommonKind)(key[0] - '0');

    private IEnumerable<(CommonKind Kind, string Name)> All() =>
    [
        .. Users?.Names.Select(name => (CommonKind.User, name)) ?? [],
        .. Scripts.Libraries.All.Select(library => (CommonKind.Library, library.Name)),
        .. Scripts.Cache.KeptNames.Order(StringComparer.Ordinal).Select(name => (CommonKind.Script, name)),
    ];

    private void Note(CommonKind kind, string name, long now)
    {
        string key = KeyOf(kind, name);
        long? before = _changes.TryGetValue(key, out Change known) ? known.Time : null;
        _changes[key] = new Change(Stamp.Next(before, now, state.Table!.Own.Id), ++Latest, IsForeign: false);
        Added();
    }

    private byte[]? ValueOf(CommonKind kind, string name) => kind switch
    {
        CommonKind.User => Users?.RulesOf(name) is { } rules ? AclText.Bytes(rules) : null,
        CommonKind.Library => Scripts.Libraries.All.FirstOrDefault(library => library.Name == name)?.Code,
        _ => Scripts.Cache.Find(name)?.Body,
    };

    private string Set(in CommonItem item)
    {
        string error = "";
        switch (item.Kind)
        {
            case CommonKind.User:
                Users?.Adopt(item.Name, item.Value is { } rules ? AclText.Of(rules) : null);
                break;
            case CommonKind.Library when item.Value is null:
                Scripts.Libraries.Delete(item.Name);
                break;
            case CommonKind.Library:
                error = Load(item);
                break;
            case CommonKind.Script when item.Value is { } text && ScriptHeader.TryRead(text, out ScriptHeader header,
                out error):
                Scripts.Cache.Keep(new CachedScript(item.Name, text, header));
                break;
        }

        return error;
    }

    /// <summary>
    /// Loads a library. Of two with a function of the same name, which clients gave to two groups at a time, the older
    /// one is gone: every group that hears of both says that in the same way, and so all learn of it.
    /// </summary>
    private string Load(in CommonItem item)
    {
        while (Scripts.Libraries.Load(item.Value!, replaces: true, out string error, out string? rival) is null)
        {
            if (rival is null || context.Version < GroupVersion.ShardAgreement)
                return error;

            long time = _changes.GetValueOrDefault(KeyOf(CommonKind.Library, rival)).Time;
            string loser = time < item.Time ? rival : item.Name;
            Scripts.Libraries.Delete(loser);
            _changes[KeyOf(CommonKind.Library, loser)] = new Change(Math.Min(time, item.Time) + 1, 0, IsForeign: true);
            if (loser == item.Name)
                break;
        }

        return "";
    }

    /// <param name="Time">When it was made, comparable between groups.</param>
    /// <param name="Number">Which of this group's changes it is, for replies that wait; 0: another group's.</param>
    /// <param name="IsForeign">Another group made it, and no client of this one has said the same since.</param>
    private readonly record struct Change(long Time, long Number, bool IsForeign);
}

/// <summary>A user, library or script as groups tell each other.</summary>
/// <param name="Kind">Which of them.</param>
/// <param name="Name">Its name.</param>
/// <param name="Time">Of its last change.</param>
/// <param name="Value">What it is; null: it was deleted.</param>
internal readonly record struct CommonItem(CommonKind Kind, string Name, long Time, byte[]? Value);
