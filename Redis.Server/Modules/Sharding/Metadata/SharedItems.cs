namespace Redis.Server.Modules.Sharding;

/// <summary>A user, library or script as it is sent between groups.</summary>
/// <param name="Kind">Whether the item is a user, a library or a script.</param>
/// <param name="Name">The name of the user or library, or the SHA-1 of the script.</param>
/// <param name="VersionOrStamp">Of its last change: the version in a sync, the stamp in a merge.</param>
/// <param name="Value">Its rules or code; null if it was deleted.</param>
internal readonly record struct SharedItem(SharedItemKind Kind, string Name, long VersionOrStamp, byte[]? Value);

/// <summary>
/// Records the last change of each user, library and script, and copies their values between groups. The record of a
/// deleted user or library remains as a tombstone. Replicated state; apply thread only.
/// </summary>
/// <remarks>
/// Normally a group is ordered: the coordinator numbers all changes with versions, and the others get them in a sync,
/// either as a delta (the changes after a version) or as all items. Before a coordinator is chosen, a group that has
/// others accepts no changes, unless it has the data of 0.2.0. Then it gossips: each change has a timestamp (stamp),
/// and a merge keeps the later one. The coordinator also uses a merge to take the items of a joining group.
/// <para>
/// After an operator has split the cluster, a group must begin its branch (BranchIfSplit) before it acknowledges a
/// change of a user or library.
/// </para>
/// </remarks>
internal sealed class SharedItems(CommandContext context, ShardState state) : ISharedItemObserver, ISnapshotPart
{
    /// <summary>The versions between two sweeps of old tombstones. It is part of the protocol.</summary>
    public const int Period = 500;

    /// <summary>A tombstone stays for at least this many versions. It is part of the protocol.</summary>
    public const int KeptVersions = 2000;

    // The latest tombstones stay at any age, so that a former group that joins again does not bring their items back.
    private const int KeptTombstones = 1000;

    private const string SnapshotField = "raft-common";
    private const string FormerField = "raft-common-former";
    private const string NoError = "";

    // The stamp of a change that the coordinator has ordered. It is the maximum, so no gossiped or merged change wins.
    private const long OrderedStamp = long.MaxValue;
    private const long OldestStamp = 0;
    private const long NoStamp = -1;

    // The version of a merged change that no coordinator has ordered.
    private const long NoVersion = 0;

    // The key is the kind's digit followed by the name.
    private readonly SortedDictionary<string, Change> _changes = new(StringComparer.Ordinal);
    private readonly SharedItemValues _values = new(context, state);

    // The history of the cluster that this group has left, and the items that it had from there. That cluster may have
    // deleted them since, and forgotten that.
    private (string Lineage, SortedSet<string> Keys)? _former;

    /// <summary>The version of this group's metadata, which increases with every change.</summary>
    public long Latest { get; private set; }

    /// <summary>The stamp of each record. A gossiping group reports them to the others in its digest.</summary>
    public Dictionary<string, long> Stamps => _changes.ToDictionary(pair => pair.Key, pair => pair.Value.Stamp);

    /// <summary>
    /// The oldest version from which a delta can be built. Earlier tombstones may have been dropped. It advances once
    /// per Period.
    /// </summary>
    public long OldestBasis => LastSweepVersion - KeptVersions;

    public bool HasOtherGroups => state.HasOthers;

    public bool AcceptsChanges => Coordination.AcceptsChanges;

    private bool ForgetsTombstones => context.Version >= GroupVersion.ForgottenTombstones;

    private long LastSweepVersion => Latest / Period * Period;

    private Scripts Scripts => Scripts.Of(context);

    private Coordination Coordination => state.Coordination;

    // The Owner is the coordinator, or the group that is about to become it.
    private bool HasOtherCoordinator =>
        Coordination.IsOrdered && state.HasOthers && Coordination.Position.Owner != state.Table!.Own.Id;

    // The keys of all items and records.
    private IEnumerable<string> AllKeys =>
        ReplicatedUsers.Of(context).Names.Select(name => KeyOf(SharedItemKind.User, name))
        .Concat(Scripts.Libraries.All.Select(library => KeyOf(SharedItemKind.Library, library.Name)))
        .Concat(Scripts.Cache.PinnedDigests.Order(StringComparer.Ordinal)
            .Select(name => KeyOf(SharedItemKind.Script, name)))
        .Union(_changes.Keys);

    public void OnItemChanged(SharedItemKind kind, string name)
    {
        string key = KeyOf(kind, name);
        if (kind != SharedItemKind.Script)
            Coordination.BranchIfSplit();

        if (Coordination.IsOrdered)
            RecordOrderedChange(key);
        else if (state.HasOthers && Coordination.IsGossiping)
            RecordChangeForGossip(key);
    }

    /// <summary>
    /// A request has succeeded without effect, because it confirms an earlier change. It still counts as a change of
    /// the metadata, since the other groups may lack the earlier one.
    /// </summary>
    public void OnChangeRepeated()
    {
        state.Guard.HasChangedMetadata = state.HasOthers; // if set, the reply waits for the other groups
        Coordination.BranchIfSplit();
    }

    /// <summary>
    /// SCRIPT FLUSH affects only this group. <see cref="Latest"/> is unchanged, so other groups do not see this group
    /// as lagging and do not send the scripts back.
    /// </summary>
    public void OnScriptsFlushed()
    {
        if (!Coordination.IsOrdered)
            return;

        foreach (string key in _changes.Keys.Where(IsScript).ToArray())
            _changes.Remove(key);
    }

    /// <summary>
    /// A backup restored in the coordinator becomes the metadata of all groups. Any other group resets its version
    /// after a restore, so that it is sent the complete metadata again.
    /// </summary>
    public void OnBackupRestored()
    {
        Coordination.BranchIfSplit();

        bool isSharded = state.Table is not null;
        if (isSharded || Coordination.IsOrdered)
            RecordAll(context.Now);

        if (HasOtherCoordinator)
            Latest = 0;
    }

    /// <summary>
    /// Whether a command is an expected duplicate of the item's last change; if so, counts the duplicate. Cluster
    /// clients send the same FUNCTION command to every group. The first copy changes all groups, and the other copies
    /// must still succeed instead of failing with "already exists" or "not found".
    /// </summary>
    public bool TryConsumeExpectedRepeat(SharedItemKind kind, string name)
    {
        string key = KeyOf(kind, name);
        if (!_changes.TryGetValue(key, out Change change) || change.Repeats == 0)
            return false;

        _changes[key] = change with { Repeats = change.Repeats - 1 };
        return true;
    }

    /// <summary>
    /// Marks every item and tombstone as changed. If the time is 0, the items lose all conflicts in gossip.
    /// </summary>
    public void RecordAll(long time)
    {
        foreach (string key in AllKeys.ToArray())
            Record(key, time, repeats: 0);
    }

    /// <summary>Counts a change that the other groups must receive.</summary>
    public void Advance()
    {
        Latest++;
        state.OnLocalChange();
    }

    /// <summary>
    /// Whether a delta from this version must list all tombstones, because some may have been dropped since. The
    /// receiver then drops those that are not listed.
    /// </summary>
    public bool ListsTombstonesAfter(long version) => ForgetsTombstones && version / Period < Latest / Period;

    /// <summary>The items that changed after a version; all items for version 0.</summary>
    public List<SharedItem> ChangesAfter(long version)
    {
        if (version == 0)
            return Export(AllKeys, change => change.Version);

        IEnumerable<string> changed = _changes
            .Where(pair => pair.Value.Version > version || (ListsTombstonesAfter(version) && IsTombstone(pair.Key)))
            .Select(pair => pair.Key);
        return Export(changed, change => change.Version);
    }

    /// <summary>
    /// All items, for the coordinator that this group joins. If this group gossips, the items carry their timestamps.
    /// Otherwise they lose every conflict with the coordinator's items.
    /// </summary>
    /// <param name="lineage">That of the coordinator; null from release 0.15.0, which may be the former one.</param>
    public List<SharedItem> ExportForMerge(string? lineage = null)
    {
        IEnumerable<string> withheld = _former is var (former, keys) && (lineage ?? former) == former ? keys : [];
        return Export(AllKeys.Except(withheld), change => Coordination.IsGossiping ? change.Stamp : OldestStamp);
    }

    public void OnLeft(string lineage) => _former = (lineage, new SortedSet<string>(AllKeys, StringComparer.Ordinal));

    /// <summary>The items whose stamps are later than the stamps in a gossiping group's digest.</summary>
    public List<SharedItem> GossipFor(GroupDigest theirs) => Export(
        _changes.Keys.Where(key => _changes[key].Stamp > theirs.Stamps.GetValueOrDefault(key, NoStamp)),
        change => change.Stamp);

    /// <summary>Whether a gossiping group has a later change of a user or library.</summary>
    public bool IsBehind(GroupDigest theirs) =>
        theirs.Stamps.Any(pair => !IsScript(pair.Key) && IsUnknownOrLater(pair.Key, pair.Value));

    /// <summary>Takes the items that are unknown here or have a later stamp. Returns the last error, if any.</summary>
    public string Merge(List<SharedItem> items)
    {
        string error = NoError;
        foreach (SharedItem item in items.Where(item => IsUnknownOrLater(KeyOf(item), item.VersionOrStamp)))
        {
            // One repeat is expected, because the client's own copy of the command may still reach this group.
            _changes[KeyOf(item)] = new Change(Stamp: item.VersionOrStamp, NoVersion, Repeats: 1);
            if (Store(item) is { Length: > 0 } failure)
                error = failure;
        }

        return error;
    }

    /// <summary>Merges a joining group's items at the coordinator, and gives each resulting change a version.</summary>
    public string MergeAndOrder(List<SharedItem> items)
    {
        string error = Merge(items);

        // Search all records, because a conflict between libraries also changes records that are not among the items.
        foreach (string key in _changes.Keys.Where(key => _changes[key].Version == NoVersion).ToArray())
        {
            Advance();
            _changes[key] = _changes[key] with { Version = Latest, Repeats = 0 };
        }

        return error;
    }

    /// <summary>Applies the coordinator's changes. Returns the last error, if any.</summary>
    /// <param name="items">The changed items.</param>
    /// <param name="version">This group's version once the changes are applied.</param>
    /// <param name="isComplete">Whether users and libraries that are missing from the items must be removed.</param>
    /// <param name="listsTombstones">Whether tombstones that are missing from the items may be removed.</param>
    public string Sync(List<SharedItem> items, long version, bool isComplete, bool listsTombstones)
    {
        Latest = version;
        _former = null;
        if (isComplete)
            RemoveUnlisted(AllKeys.Where(key => !IsScript(key)), items);
        else if (listsTombstones && ForgetsTombstones)
            RemoveUnlisted(_changes.Keys.Where(IsTombstone), items);

        foreach (SharedItem item in items)
            _changes[KeyOf(item)] = new Change(OrderedStamp, item.VersionOrStamp, Repeats: 0);

        items.RemoveAll(_values.IsUnchanged);
        return StoreAll(items);
    }

    public static string KeyOf(SharedItem item) => KeyOf(item.Kind, item.Name);

    public void Clear()
    {
        _changes.Clear();
        Latest = 0;
    }

    public void Save(RdbExtras extras)
    {
        if (_former is var (lineage, keys))
        {
            ShardWriter former = new ShardWriter().Text(lineage).Count(keys.Count);
            extras.Add(FormerField, keys.Aggregate(former, static (written, key) => written.Text(key)).ToArray());
        }

        if (_changes.Count == 0 && Latest == 0)
            return;

        ShardWriter writer = new ShardWriter().Number(Latest).Count(_changes.Count);
        foreach ((string key, Change change) in _changes)
            writer.Text(key).Number(change.Stamp).Number(change.Version).Byte((byte)change.Repeats);

        extras.Add(SnapshotField, writer.Count(0).ToArray()); // release 0.1.0 had another list here
    }

    public void Restore(RdbExtras extras)
    {
        Clear();
        _former = null;
        ShardReader.Restore(extras, FormerField, (ref ShardReader reader) =>
        {
            _former = (reader.Text(), new SortedSet<string>(StringComparer.Ordinal));
            for (int left = reader.Count(); left > 0; left--)
                _former.Value.Keys.Add(reader.Text());
        });
        ShardReader.Restore(extras, SnapshotField, (ref ShardReader reader) =>
        {
            Latest = reader.Number();
            for (int left = reader.Count(); left > 0; left--)
            {
                string key = reader.Text();
                _changes[key] = new Change(Stamp: reader.Number(), Version: reader.Number(), Repeats: reader.Byte());
            }
        });
    }

    private static string KeyOf(SharedItemKind kind, string name) => (char)('0' + (int)kind) + name;

    private static SharedItemKind KindOf(string key) => (SharedItemKind)(key[0] - '0');

    private static string NameOf(string key) => key[1..];

    private static bool IsScript(string key) => KindOf(key) == SharedItemKind.Script;

    private bool IsTombstone(string key) => _values.IsDeleted(KindOf(key), NameOf(key));

    /// <summary>
    /// Drops old tombstones. A user's tombstone stays while <see cref="ReplicatedUsers"/> still records the deletion,
    /// because it may hide a user of the same name in the configuration file.
    /// </summary>
    private void ForgetOldTombstones()
    {
        string[] old = [.. _changes.Keys.Where(IsTombstone).OrderByDescending(key => _changes[key].Version)
            .Skip(KeptTombstones).Where(key => _changes[key].Version <= OldestBasis)];
        foreach (string key in old)
        {
            bool isDeletionRecorded = KindOf(key) == SharedItemKind.User
                && ReplicatedUsers.Of(context).Find(NameOf(key)) is { IsFromFiles: false };
            if (!isDeletionRecorded)
                _changes.Remove(key);
        }
    }

    private void RemoveUnlisted(IEnumerable<string> keys, List<SharedItem> listed)
    {
        foreach (string key in keys.Except(listed.Select(item => KeyOf(item))).ToArray())
        {
            _changes.Remove(key);
            if (KindOf(key) == SharedItemKind.User)
                ReplicatedUsers.Of(context).Forget(NameOf(key));
            else
                Scripts.Libraries.Delete(NameOf(key));
        }
    }

    private bool IsUnknownOrLater(string key, long stamp) =>
        !_changes.TryGetValue(key, out Change known) || stamp > known.Stamp;

    private void RecordOrderedChange(string key)
    {
        if (!Coordination.AcceptsChanges)
            return;

        // This applies only to a script, because a change of any other kind has already begun the branch.
        bool isAloneWithoutBranch = !state.HasOthers && Coordination.NeedsBranch;
        if (isAloneWithoutBranch)
            return;

        int otherGroups = (state.Table?.Groups.Count ?? 1) - 1;
        Record(key, context.Now, repeats: otherGroups);
        if (ForgetsTombstones && Latest == LastSweepVersion)
            ForgetOldTombstones();
    }

    private void RecordChangeForGossip(string key)
    {
        bool isKnownScript = IsScript(key) && _changes.ContainsKey(key);
        if (!isKnownScript)
            Record(key, context.Now, repeats: 0);
    }

    private void Record(string key, long time, int repeats)
    {
        long? previous = _changes.TryGetValue(key, out Change known) ? known.Stamp : null;
        long stamp =
            Coordination.IsOrdered ? OrderedStamp : VersionStamp.FromClock(previous, time, state.Table!.Own.Id);
        Advance();
        _changes[key] = new Change(stamp, Latest, Math.Min(repeats, byte.MaxValue));
    }

    /// <summary>Deletions come first, because a deleted library's functions may now be in another one.</summary>
    private List<SharedItem> Export(IEnumerable<string> keys, Func<Change, long> versionOrStampOf) =>
    [
        .. from key in keys
           let value = _values.ValueOf(KindOf(key), NameOf(key))
           let isDeleted = value is null
           where !(isDeleted && IsScript(key))
           orderby isDeleted descending
           select new SharedItem(KindOf(key), NameOf(key), versionOrStampOf(_changes.GetValueOrDefault(key)), value),
    ];

    /// <summary>Returns the last error, or NoError.</summary>
    private string StoreAll(List<SharedItem> items)
    {
        // Delete old libraries first, because a function may have moved from one to another.
        foreach (SharedItem item in items.Where(item => item.Kind == SharedItemKind.Library))
            Scripts.Libraries.Delete(item.Name);

        string error = NoError;
        foreach (SharedItem item in items)
        {
            string failure = Store(item);
            if (failure.Length > 0)
                error = failure;
        }

        return error;
    }

    /// <summary>Applies a received value or deletion to this group. Returns an error, or NoError.</summary>
    private string Store(SharedItem item)
    {
        if (item.Value is null)
            _values.Delete(item.Kind, item.Name);
        else if (item.Kind == SharedItemKind.User)
            _values.StoreUser(item.Name, item.Value);
        else if (item.Kind == SharedItemKind.Library)
            return LoadLibrary(item);
        else if (item.Kind == SharedItemKind.Script)
            return _values.StoreScript(item.Name, item.Value);

        return NoError;
    }

    private string LoadLibrary(SharedItem item)
    {
        // Load returns null if it fails. The rival is the library, if any, that already has one of the functions.
        while (Scripts.Libraries.Load(item.Value!, replaces: true, out string error, out string? rival) is null)
        {
            if (rival is null || context.Version < GroupVersion.ShardAgreement)
                return error;

            string loser = DeleteOlderLibrary(item, rival);
            if (loser == item.Name)
                break;
        }

        return NoError;
    }

    /// <summary>
    /// If libraries from two groups define the same function, the one with the earlier stamp is deleted. Every group
    /// gives that deletion the same stamp.
    /// </summary>
    private string DeleteOlderLibrary(SharedItem item, string rival)
    {
        long stamp = item.VersionOrStamp;
        long rivalStamp = _changes.GetValueOrDefault(KeyOf(SharedItemKind.Library, rival)).Stamp;
        (string loser, long loserStamp) = rivalStamp < stamp ? (rival, rivalStamp) : (item.Name, stamp);
        Scripts.Libraries.Delete(loser);
        _changes[KeyOf(SharedItemKind.Library, loser)] = new Change(Stamp: loserStamp + 1, NoVersion, Repeats: 1);
        return loser;
    }

    /// <param name="Stamp">Decides conflicts in gossip, and when a group joins.</param>
    /// <param name="Version">The value of <see cref="Latest"/> after the change, or NoVersion.</param>
    /// <param name="Repeats">
    /// How many identical commands may still succeed (<see cref="TryConsumeExpectedRepeat"/>).
    /// </param>
    private readonly record struct Change(long Stamp, long Version, int Repeats);
}
