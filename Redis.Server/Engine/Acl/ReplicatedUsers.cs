using System.Collections.Immutable;
using System.Globalization;
using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Acl;

/// <summary>
/// The ACL users in the log, which ACL SETUSER, ACL DELUSER and the members' files (<see cref="FileProposals"/>) have
/// stored. They are identical on all nodes and saved in snapshots. A command that deletes a configured ("local") user
/// leaves a tombstone, so that unchanged files do not bring it back.
/// </summary>
/// <param name="table">The command table that permissions refer to.</param>
/// <param name="changed">Called on the apply thread with the name of each changed user.</param>
internal sealed class ReplicatedUsers(CommandTable table, Action<string> changed) : ISnapshotPart
{
    private const string UsersField = "raft-users";
    private const string FromFilesField = "raft-users-from-files";
    private const string RevisionField = "raft-users-revision";
    private const string LockedAtField = "raft-users-locked-at";

    // The selectors that began with +@all and have lost a command, perhaps only for a while (CommandSet.IsAll). Each
    // line has a user's name and a selector's index.
    private const string NarrowedField = "raft-users-narrowed";

    // The users that inherit their passwords, each followed by a space, because a name may be empty.
    private const string InheritingField = "raft-users-inheriting";

    // The kinds of users in a snapshot.
    private const string PlainMarker = "+";
    private const string HidesLocalMarker = "=";
    private const string TombstoneMarker = "-";

    // Immutable, because network threads read it while the apply thread replaces it.
    private volatile ImmutableSortedDictionary<string, StoredUser> _users =
        ImmutableSortedDictionary.Create<string, StoredUser>(StringComparer.Ordinal);

    private long _revision;
    private long _lockedAt;

    public bool IsUserData => true;

    public Func<long> EntryTime { get; set; } = static () => 0;

    public Func<long> EntryIndex { get; set; } = static () => 0;

    public Func<int> Version { get; set; } = static () => GroupVersion.Newest;

    public MemberPasswords Announced { get; } = new();

    public MemberLines Lines { get; } = new();

    public FileProposals Proposals => field ??= new FileProposals(this);

    public bool IsEmpty => _users.IsEmpty;

    /// <summary>Raised when the members or their proposals may have changed, and after a snapshot.</summary>
    public event Action? RecordsChanged;

    /// <summary>Raised after an edit of the files has changed a user's passwords, or switched it on or off.</summary>
    public event Action<string>? LoginEdited;

    /// <summary>
    /// The number of changes to users, counted from when all members began to support
    /// <see cref="GroupVersion.OrderedRights"/>. A change publishes the new rights first and increments this number
    /// afterwards. So a thread that reads the revision and then the rights never gets older rights than that revision.
    /// Thread-safe.
    /// </summary>
    public long Revision
    {
        get => Volatile.Read(ref _revision);
        set => Volatile.Write(ref _revision, value);
    }

    /// <summary>
    /// The time of the entry that made the default user require authentication; 0 if it requires none.
    /// </summary>
    public long LockedAt => Volatile.Read(ref _lockedAt);

    /// <summary>
    /// The time of the change that is being reported, or null if there is none. It is 0 for a snapshot, which does not
    /// record it.
    /// </summary>
    public long? TimeOfChange { get; private set; }

    public static ReplicatedUsers Of(CommandContext context) =>
        context.State.Parts.Get(static owner => new ReplicatedUsers(owner.Table, static _ => { }));

    /// <summary>
    /// Whether to reject a connection that was admitted without a password at <paramref name="admittedAt"/> (leader's
    /// clock). One that was admitted after <see cref="LockedAt"/> got in only because its node lagged. Earlier ones
    /// stay authenticated, as in Redis. Thread-safe.
    /// </summary>
    public bool LocksOut(long admittedAt)
    {
        long lockedAt = LockedAt;
        return lockedAt > 0 && admittedAt > lockedAt;
    }

    /// <summary>
    /// Resets <see cref="Revision"/> and <see cref="LockedAt"/> at the entry that enables
    /// <see cref="GroupVersion.OrderedRights"/>, so that all members start from the same values.
    /// </summary>
    public void ResetRevision()
    {
        Volatile.Write(ref _lockedAt, 0);
        Revision = 0;
    }

    /// <summary>Thread-safe.</summary>
    public StoredUser? Find(string name) => _users.GetValueOrDefault(name);

    public void OnRecordsChanged() => RecordsChanged?.Invoke();

    /// <summary>
    /// Looks up a replicated user. For a deleted user, returns true with null <paramref name="rights"/>.
    /// </summary>
    public bool TryFind(string name, out AclRights? rights)
    {
        bool found = _users.TryGetValue(name, out StoredUser? user);
        rights = user?.Rights;
        return found;
    }

    /// <summary>
    /// Whether no command has changed a replicated user's passwords, so that those in a node's configuration apply.
    /// </summary>
    public bool InheritsPasswords(string name) => _users.GetValueOrDefault(name) is { InheritsPasswords: true };

    /// <summary>Whether a node that has logged in with these rights can open a link.</summary>
    public bool AllowsLinks(AclRights rights) =>
        table.Find("raft.peer"u8) is { } peer && rights.Selectors.Exists(selector => selector.Commands.Has(peer));

    /// <summary>A parser for the rules of a log entry, whose node has this acl-pubsub-default.</summary>
    public AclRules ParserWith(bool allChannelsByDefault) => new(table, allChannelsByDefault, Version());

    /// <summary>Updates the stored passwords after a change of the members or of their announcements.</summary>
    public void SettlePasswords()
    {
        Announced.ForgetFormerMembers();
        Lines.ForgetFormerMembers(Announced.Members);
        Proposals.ForgetFormerMembers();
        List<Dictionary<string, string[]>> members = Announced.Parse();
        foreach ((string name, StoredUser user) in _users)
        {
            StoredUser settled = Settle(name, user, members);
            if (settled != user)
            {
                _users = _users.SetItem(name, settled);
                PublishChange(name);
            }
        }
    }

    /// <summary>
    /// Whether a login is invalid. A restore can remove a user or make it inherit again, and so revokes the logins that
    /// the configuration of the client's node refuses. Thread-safe.
    /// </summary>
    public bool Rejects(string name, string hash, LoginNeeds needs) => _users.GetValueOrDefault(name) switch
    {
        null => needs.HasFlag(LoginNeeds.StoredUser),
        { Rights: { } rights } when Proposals.HasRecords => !rights.Accepts(hash),
        { InheritsPasswords: true } when needs.HasFlag(LoginNeeds.OverriddenPasswords) => true,
        { Rights.IsEnabled: true, InheritsPasswords: true } when !needs.HasFlag(LoginNeeds.StoredPassword) => false,
        { Rights: { } rights } => !rights.Accepts(hash),
        _ => true,
    };

    /// <summary>Whether the user exists, and the group knows of no local user of that name.</summary>
    public bool HidesNoLocalUser(string name) => _users.GetValueOrDefault(name) is { HidesLocal: false };

    /// <summary>The error if the user may not run a command; empty if it may; null for an unknown user.</summary>
    public byte[]? DenialOf(string name, CommandArgs args, int version)
    {
        if (!TryFind(name, out AclRights? rights) || rights is null)
            return null;

        Command command = table.Find(args[0])!;
        return rights.Check(command, args, version) is { IsDenied: true } denial
            ? AclText.Bytes(denial.Reply(name, command)) : [];
    }

    /// <summary>The names of the users that commands have changed, including tombstones.</summary>
    public IReadOnlyList<string> Names => [.. _users.Where(user => !user.Value.IsFromFiles).Select(user => user.Key)];

    public IEnumerable<string> NamesFromFiles => _users.Where(user => user.Value.IsFromFiles).Select(user => user.Key);

    /// <summary>Applies a user received from another shard group. Null rules mean that the user was deleted.</summary>
    public void Adopt(string name, string? rules, bool inheritsPasswords = false)
    {
        // Nodes of either group may have a local user of this name in their configuration, so assume that there is a
        // local user to hide.
        if (rules is null)
        {
            Delete(name, isLocal: true);
            return;
        }

        // Passwords that come from files are each group's own.
        AclRights rights = AclRules.ForSerialized(table, Version()).Parse(rules);
        if (inheritsPasswords && InheritsPasswords(name) && Proposals.IsConfigured(name))
            rights = rights.WithPasswords(_users[name].Rights!.Passwords);

        Set(name, rights, wasLocal: true, inheritsPasswords);
    }

    /// <summary>
    /// Removes a user or its tombstone, so that a locally configured user of that name applies again.
    /// </summary>
    public void Forget(string name)
    {
        Replace(name, user: null);
        PublishChange(name);
    }

    /// <summary>
    /// Creates or replaces a replicated user. With <paramref name="wasLocal"/>, it hides a local one.
    /// </summary>
    public void Set(string name, AclRights rights, bool wasLocal, bool inheritsPasswords = false)
    {
        bool hidesLocal = wasLocal || (_users.TryGetValue(name, out StoredUser? known) && known.HidesLocal);
        StoredUser user = new(rights, hidesLocal, inheritsPasswords);
        Replace(name, Settle(name, user, inheritsPasswords ? Announced.Parse() : []));
        PublishChange(name);
    }

    /// <summary>Stores what the members' files have decided. Null deletes the user.</summary>
    public void StoreVote(string name, AclRights? rights)
    {
        StoredUser? before = Find(name);
        StoredUser? after = (before, rights) switch
        {
            (null or { IsFromFiles: true }, null) => null,
            (null, _) => new StoredUser(rights, HidesLocal: true, InheritsPasswords: true) { IsFromFiles = true },
            (_, null) => new StoredUser(Rights: null, HidesLocal: true),
            _ => before with { Rights = rights, HidesLocal = true },
        };
        Proposals.OnUserChanging(name, before, after);
        _users = after is null ? _users.Remove(name) : _users.SetItem(name, after);
        PublishChange(name);
        if (before?.Rights is { } former && rights is not null
            && (!former.HasCredentialsOf(rights) || former.IsEnabled != rights.IsEnabled))
        {
            LoginEdited?.Invoke(name);
        }
    }

    /// <summary>At group version 14, gives a user the rights of its edited line. Null deletes the user.</summary>
    public void ApplyEdit(string name, AclRights? rights)
    {
        // The tombstone or the stored passwords keep a node that gets its old file back from using that.
        if (rights is null)
        {
            Delete(name, isLocal: true);
            return;
        }

        AclRights? before = _users[name].Rights;
        bool keepsPasswords = before?.HasCredentialsOf(rights) == true;
        Set(name, rights, wasLocal: true, inheritsPasswords: keepsPasswords && InheritsPasswords(name));
        if (!keepsPasswords || before!.IsEnabled != rights.IsEnabled)
            LoginEdited?.Invoke(name);
    }

    /// <summary>Deletes a user. Returns false if it does not exist.</summary>
    /// <param name="name">The user name.</param>
    /// <param name="isLocal">Whether nodes configure a local user of this name, so that a tombstone is needed.</param>
    public bool Delete(string name, bool isLocal)
    {
        isLocal |= Proposals.IsConfigured(name);
        bool isReplicated = _users.TryGetValue(name, out StoredUser? user);
        bool exists = isReplicated ? !user!.IsTombstone : isLocal;
        if (!exists)
            return false;

        Replace(name, isLocal || user!.HidesLocal ? new StoredUser(Rights: null, HidesLocal: true) : null);
        PublishChange(name);
        return true;
    }

    /// <summary>Writes one line per user: the name, a marker and the rules.</summary>
    public void Save(RdbExtras extras)
    {
        SaveUsers(extras);
        SaveNarrowed(extras);
        SaveAnnouncements(extras);
        if (Revision > 0)
            extras.Add(RevisionField, AclText.Bytes(Revision.ToString(CultureInfo.InvariantCulture)));

        if (_lockedAt > 0)
            extras.Add(LockedAtField, AclText.Bytes(_lockedAt.ToString(CultureInfo.InvariantCulture)));
    }

    /// <summary>
    /// Leaves out what the snapshots of earlier releases lack, because upgraded members may differ in it: the revision
    /// and the lock time, and the narrowed selectors until <see cref="Reparse"/>.
    /// </summary>
    public void SaveForDigest(RdbExtras extras)
    {
        SaveUsers(extras);
        SaveAnnouncements(extras);
        if (Version() >= GroupVersion.WholeSnapshots)
            SaveNarrowed(extras);
    }

    /// <summary>Gives each user exactly the rights that its listed rules describe.</summary>
    public void Reparse()
    {
        RdbExtras extras = [];
        SaveUsers(extras);
        ReplaceAllUsers(ParseUsers(extras, GroupVersion.Newest, narrowed: []), time: 0);
    }

    public void Restore(RdbExtras extras)
    {
        Announced.Restore(extras);
        Lines.Restore(extras);
        Proposals.Restore(extras);
        HashSet<string> narrowed = [.. LinesOf(extras, NarrowedField)];
        Dictionary<string, StoredUser> users = ParseUsers(extras, GroupVersion.Newest, narrowed);
        foreach ((string name, StoredUser user) in ParseUsers(extras, GroupVersion.Newest, narrowed, FromFilesField))
            users[name] = user with { InheritsPasswords = true, IsFromFiles = true };

        ReplaceAllUsers(users, time: 0);
        Volatile.Write(ref _lockedAt, Number(LockedAtField));
        Revision = Number(RevisionField);

        long Number(string name) => extras.Find(name) is { } text ? long.Parse(text, CultureInfo.InvariantCulture) : 0;
    }

    public void RestoreBackup(RdbExtras extras)
    {
        // Earlier releases apply this entry too.
        Dictionary<string, StoredUser> restored = ParseUsers(extras, Version(), narrowed: []);
        if (Version() >= GroupVersion.RetiredPasswords)
            KeepPresentPasswords(restored, LocksOutPeers(restored, Announced.PeerPasswords));

        foreach (string name in _users.Keys.Union(restored.Keys))
            DateChange(name, restored.GetValueOrDefault(name));

        ReplaceAllUsers(restored, EntryTime());
        UpdateLockedAtAndRevision();
    }

    /// <summary>The users as text for <see cref="Foresee"/>: the values of two fields of a snapshot.</summary>
    public byte[][] Export()
    {
        RdbExtras extras = [];
        SaveUsers(extras);
        return [extras.Find(UsersField) ?? [], extras.Find(InheritingField) ?? []];
    }

    /// <summary>The users that <see cref="RestoreBackup"/> would not take from a backup. It changes nothing.</summary>
    /// <param name="exported">The backup's <see cref="Export"/>.</param>
    /// <param name="peerPasswords">The hashes that the members would announce for their logins.</param>
    /// <exception cref="FormatException">The text is invalid.</exception>
    public IEnumerable<KeptUser> Foresee(byte[][] exported, IEnumerable<string> peerPasswords)
    {
        if (Version() < GroupVersion.RetiredPasswords)
            yield break;

        RdbExtras extras = new() { { UsersField, exported[0] }, { InheritingField, exported[1] } };
        Dictionary<string, StoredUser> backup = ParseUsers(extras, Version(), narrowed: []);
        Dictionary<string, StoredUser> restored = new(backup);
        bool keepsDefault = LocksOutPeers(backup, peerPasswords);
        KeepPresentPasswords(restored, keepsDefault);
        foreach (string name in backup.Keys.Union(Names).Order(StringComparer.Ordinal))
        {
            StoredUser? saved = backup.GetValueOrDefault(name), next = restored.GetValueOrDefault(name);
            KeptPart? part = (saved, next) switch
            {
                _ when keepsDefault && name == AclUser.DefaultName => KeptPart.LoginOfNodes,
                (null, null) when _users[name] is { IsTombstone: true, HidesLocal: true } => KeptPart.Deletion,
                (null, null) => KeptPart.Line,
                (not { IsTombstone: true }, { IsTombstone: true }) => KeptPart.Deletion,
                (null, _) => KeptPart.Rules,
                ({ InheritsPasswords: true }, { InheritsPasswords: false }) => KeptPart.Passwords,
                _ => null,
            };
            if (part is not null)
                yield return new KeptUser(name, part.Value, saved?.Rights);
        }
    }

    private static StoredUser Settle(
        string name, StoredUser user, List<Dictionary<string, string[]>> members) =>
        user is { InheritsPasswords: true, Rights: { } stored }
            ? user with { Rights = MemberPasswords.Settle(name, stored, members) } : user;

    /// <summary>
    /// Where a backup leaves a user or its passwords to the configuration, the present ones stay. The nodes cannot
    /// return to their files instead, because some may have read theirs again since CONFIG REWRITE, and others not.
    /// </summary>
    private void KeepPresentPasswords(Dictionary<string, StoredUser> restored, bool keepsDefault)
    {
        if (keepsDefault)
            restored.Remove(AclUser.DefaultName);

        List<Dictionary<string, string[]>> members = Announced.Parse();
        foreach ((string name, StoredUser present) in _users)
        {
            // An open default user has no password to keep, so requirepass may apply again.
            bool isConfigured = name == AclUser.DefaultName
                ? keepsDefault || present.Rights is not { NeedsNoPassword: true, IsEnabled: true }
                : members.Exists(users => users.ContainsKey(name)) || Proposals.IsConfigured(name);
            isConfigured |= present.IsFromFiles;
            StoredUser? saved = restored.GetValueOrDefault(name);
            if (isConfigured && (saved is null || (saved.InheritsPasswords && present.IsTombstone)))
            {
                restored[name] = present;
            }
            else if (saved is { InheritsPasswords: true } && present.Rights is { NeedsNoPassword: false } rights)
            {
                restored[name] = new StoredUser(saved.Rights!.WithCredentials(rights.Passwords, isOpen: false),
                    saved.HidesLocal || present.HidesLocal, present.InheritsPasswords);
            }
        }

        foreach ((string name, StoredUser user) in restored.ToArray())
            restored[name] = Settle(name, user, members);
    }

    private bool LocksOutPeers(Dictionary<string, StoredUser> users, IEnumerable<string> peerPasswords) =>
        users.GetValueOrDefault(AclUser.DefaultName) is { Rights: { } rights } user && peerPasswords.Any(
            hash => !AllowsLinks(rights) || !(user.InheritsPasswords ? rights.IsEnabled : rights.Accepts(hash)));

    private static string MarkerOf(StoredUser user) =>
        user.IsTombstone ? TombstoneMarker
        : user.HidesLocal ? HidesLocalMarker
        : PlainMarker;

    private static bool Differs(LinePart part, StoredUser? before, StoredUser after)
    {
        if (before?.Rights is not { } former || after.Rights is not { } rights)
            return before is null || before.IsTombstone != after.IsTombstone;

        return part switch
        {
            LinePart.Switch => former.IsEnabled != rights.IsEnabled,
            LinePart.Permissions => !former.HasPermissionsOf(rights),
            _ => before.InheritsPasswords != after.InheritsPasswords || !former.HasCredentialsOf(rights),
        };
    }

    /// <summary>Stores a user. Null removes it without a tombstone.</summary>
    private void Replace(string name, StoredUser? user)
    {
        DateChange(name, user);
        _users = user is null ? _users.Remove(name) : _users.SetItem(name, user);
    }

    /// <summary>Records which parts of a user are about to change, because earlier edits of these must lose.</summary>
    private void DateChange(string name, StoredUser? after)
    {
        if (Version() < GroupVersion.EditedUsers)
            return;

        StoredUser? before = Find(name);
        Proposals.OnUserChanging(name, before, after);
        if (after is null || (after.InheritsPasswords && before is { InheritsPasswords: false }))
            Proposals.Reopen(name);

        if (after is null)
        {
            Lines.OnUserForgotten(name);
            return;
        }

        foreach (LinePart part in UserLine.Parts.Where(part => Differs(part, before, after)))
            Lines.OnUserChanged(name, part, EntryIndex());
    }

    private void SaveAnnouncements(RdbExtras extras)
    {
        Announced.Save(extras);
        Proposals.Save(extras);
        if (Version() >= GroupVersion.EditedUsers)
            Lines.Save(extras);
    }

    private void PublishChange(string name)
    {
        ReportChange(name, EntryTime());
        UpdateLockedAtAndRevision(); // last, see Revision
    }

    private void ReportChange(string name, long time)
    {
        TimeOfChange = time;
        changed(name);
        TimeOfChange = null;
    }

    private void UpdateLockedAtAndRevision()
    {
        bool isLocked = TryFind(AclUser.DefaultName, out AclRights? rights)
            && (rights is { NeedsNoPassword: false } or { IsEnabled: false });
        if (!isLocked)
            Volatile.Write(ref _lockedAt, 0);
        else if (_lockedAt <= 0)
            Volatile.Write(ref _lockedAt, EntryTime());
        Revision++;
    }

    private static string[] LinesOf(RdbExtras extras, string field) =>
        AclText.Decode(extras.Find(field) ?? []).Split('\n', StringSplitOptions.RemoveEmptyEntries);

    private static string NarrowedLine(string user, int selector) => FormattableString.Invariant($"{user} {selector}");

    private static AclRights MarkNarrowed(string user, AclRights rights, HashSet<string> narrowed)
    {
        foreach ((int index, AclSelector selector) in rights.Selectors.Index())
        {
            if (narrowed.Contains(NarrowedLine(user, index)))
                selector.Commands.MarkNarrowed();
        }

        return rights.Complete();
    }

    private void SaveUsers(RdbExtras extras)
    {
        SaveLines(UsersField, Names);
        SaveLines(FromFilesField, NamesFromFiles);
        string inheriting = string.Concat(Names.Where(InheritsPasswords).Select(name => $"{name} "));
        if (inheriting.Length > 0)
            extras.Add(InheritingField, AclText.Bytes(inheriting));

        void SaveLines(string field, IEnumerable<string> names)
        {
            StringBuilder text = new();
            foreach (string name in names)
            {
                text.Append(name).Append(' ').Append(MarkerOf(_users[name])).Append(' ');
                text.Append(_users[name].Rights is { } rights ? AclText.Rules(rights) : "").Append('\n');
            }

            if (text.Length > 0)
                extras.Add(field, AclText.Bytes(text.ToString()));
        }
    }

    private void SaveNarrowed(RdbExtras extras)
    {
        string text = string.Join('\n',
            from user in _users
            from selector in (user.Value.Rights?.Selectors ?? []).Index()
            where selector.Item.Commands is { IncludesFuture: true, IsAll: false }
            select NarrowedLine(user.Key, selector.Index));
        if (text.Length > 0)
            extras.Add(NarrowedField, AclText.Bytes(text));
    }

    private Dictionary<string, StoredUser> ParseUsers(
        RdbExtras extras, int groupVersion, HashSet<string> narrowed, string field = UsersField)
    {
        AclRules rules = AclRules.ForSerialized(table, groupVersion);
        HashSet<string> inheriting = groupVersion >= GroupVersion.CurrentPasswords
            ? [.. AclText.Decode(extras.Find(InheritingField) ?? []).Split(' ').SkipLast(1)] : [];
        Dictionary<string, StoredUser> users = [];
        foreach (string line in LinesOf(extras, field))
        {
            if (line.Split(' ', 3) is not [var name, var marker, var text])
                throw new FormatException($"{field} has an unknown format");

            AclRights? rights = marker == TombstoneMarker ? null : MarkNarrowed(name, rules.Parse(text), narrowed);
            users[name] = new StoredUser(rights, HidesLocal: marker != PlainMarker, inheriting.Contains(name));
        }

        return users;
    }

    private void ReplaceAllUsers(Dictionary<string, StoredUser> users, long time)
    {
        string[] names = [.. _users.Keys.Union(users.Keys)];
        _users = _users.Clear().AddRange(users);
        foreach (string name in names)
            ReportChange(name, time);
    }
}
