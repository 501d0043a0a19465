using Redis.Server.Engine.Scripting;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Users, functions and scripts that clients gave to one group, and which the others are to have, too. Each has the time
/// of its last change, and the latest change wins everywhere: so groups can tell each other at any time, in any order,
/// and as often as they like. Part of the replicated state; application's turn only.
/// </summary>
/// <remarks>
/// SCRIPT FLUSH concerns one group, so the others must not send the scripts back. The group replaces their versions by
/// one flush mark, and accepts only scripts with a later version. Every SCRIPT LOAD gets a version above all known
/// ones. A mark travels as a script without a body, which release 0.2.0 stores and forwards without effect.
/// </remarks>
internal sealed class SharedItems(CommandContext context, ShardState state) : ICommonItems, ISnapshotPart
{
    private const string Field = "raft-common";
    private const string MarkPrefix = "flushed-by-";

    // by their kind's number and their name
    private readonly SortedDictionary<string, Change> _changes = new(StringComparer.Ordinal);

    // The highest version of a script or flush mark in _changes.
    private long _latestScript;

    /// <summary>The users of the cluster; null where nobody has any.</summary>
    public SharedUsers? Users { get; set; }

    /// <summary>How many changes clients of this group have made.</summary>
    public long Latest { get; private set; }

    /// <summary>The number of the change that the current reply is about; 0: none.</summary>
    public long Awaited { get; set; }

    /// <summary>Told that there is one more.</summary>
    public Action Added { get; set; } = () => { };

    /// <summary>Of each the time of its last change, as <see cref="GroupDigest"/> has it.</summary>
    public IReadOnlyCollection<(string Key, long Time)> Times => [.. _changes.Select(pair => (pair.Key, pair.Value.Time))];

    private Scripts Scripts => context.Scripts;

    private bool HasFlushMarks => context.Version >= GroupVersion.ScriptFlushMarks;

    /// <summary>
    /// There are other groups from now on, or a backup was restored: all that is here is news, and so is what is gone.
    /// </summary>
    /// <param name="isFirst">Whether this group was there first; what one that joins had before yields.</param>
    public void Begin(bool isFirst)
    {
        foreach ((CommonKind kind, string name) in All().Union(_changes.Keys.Select(key => (KindOf(key), key[1..])))
            .ToArray())
        {
            // Scripts never conflict, so those of a joining group need not yield.
            if (kind != CommonKind.Script || !HasFlushMarks)
                Note(kind, name, isFirst ? context.Now : 0);
            else if (Scripts.Cache.Find(name) is not null)
                Note(kind, name, context.Now);
        }
    }

    /// <summary>A client of this group has changed something.</summary>
    public void Changed(CommonKind kind, string name)
    {
        if (!state.HasOthers)
            return;

        // A script never changes, but another group may have flushed it since it was last loaded.
        if (kind != CommonKind.Script || HasFlushMarks || !_changes.ContainsKey(KeyOf(kind, name)))
            Note(kind, name, context.Now);

        Awaited = Math.Max(Awaited, _changes[KeyOf(kind, name)].Number);
    }

    public void OnScriptsFlushed()
    {
        string[] scripts = [.. _changes.Keys.Where(IsScript)];
        if (!HasFlushMarks || scripts.Length == 0)
            return;

        foreach (string key in scripts)
            _changes.Remove(key);

        Put(MarkOf(state.Table!.Own.Id), new Change(_latestScript, ++Latest, IsForeign: false));
        Added();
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
    /// <param name="knowledge">What it has; updated as if the entry had arrived.</param>
    public ShardWriter? TellTo(GroupDigest knowledge)
    {
        Dictionary<string, long> theirs = knowledge.Items;
        long flushed = theirs.GetValueOrDefault(MarkOf(knowledge.Group), -1);
        List<CommonItem> missing = [];
        foreach ((string key, Change change) in _changes)
        {
            if (theirs.TryGetValue(key, out long known) && known >= change.Time)
                continue;

            if (IsScript(key) && (change.Time <= flushed || Scripts.Cache.Find(key[1..]) is null))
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
            if (!IsNew(item))
                continue;

            Put(KeyOf(item.Kind, item.Name), new Change(item.Time, 0, IsForeign: true));
            error = Set(item) is { Length: > 0 } objection ? objection : error;
        }

        return error;
    }

    /// <summary>
    /// Whether an entry from another group would change nothing, and need not be logged. Release 0.2.0 does not know
    /// flush marks, and offers the flushed scripts at every comparison.
    /// </summary>
    public bool IsRedundant(ReadOnlySpan<byte> entry)
    {
        ShardReader reader = new(entry[1..]);
        if (!HasFlushMarks || !state.HasOthers || (ShardAction)reader.Byte() != ShardAction.Common)
            return false;

        _ = (reader.Text(), reader.Number());
        for (int left = reader.Count(); left > 0; left--)
        {
            if (IsNew(reader.Item()))
                return false;
        }

        return true;
    }

    public void Clear()
    {
        _changes.Clear();
        (Latest, _latestScript) = (0, 0);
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
                Put(reader.Text(), new Change(reader.Number(), reader.Number(), reader.Byte() != 0));
        });
    }

    private static string KeyOf(CommonKind kind, string name) => (char)('0' + (int)kind) + name;

    private static CommonKind KindOf(string key) => (CommonKind)(key[0] - '0');

    private static string MarkOf(string group) => KeyOf(CommonKind.Script, MarkPrefix + group);

    /// <summary>Whether a key is that of a script, and not of a flush mark.</summary>
    private static bool IsScript(string key) =>
        KindOf(key) == CommonKind.Script && !key.AsSpan(1).StartsWith(MarkPrefix, StringComparison.Ordinal);

    private bool IsNew(in CommonItem item)
    {
        string key = KeyOf(item.Kind, item.Name);
        if (_changes.TryGetValue(key, out Change known) && item.Time <= known.Time)
            return false;

        // A version without a body, from a group that has flushed the script, would hide the same one with a body.
        return !HasFlushMarks || !IsScript(key) || (item.Value is not null
            && !(_changes.TryGetValue(MarkOf(state.Table!.Own.Id), out Change mark) && item.Time <= mark.Time));
    }

    private void Put(string key, Change change)
    {
        _changes[key] = change;
        if (KindOf(key) == CommonKind.Script)
            _latestScript = Math.Max(_latestScript, change.Time);
    }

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
        string group = state.Table!.Own.Id;
        long time = kind == CommonKind.Script && HasFlushMarks
            ? Math.Max(Stamp.Next(null, now, group), _latestScript + 1) : Stamp.Next(before, now, group);
        Put(key, new Change(time, ++Latest, IsForeign: false));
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
