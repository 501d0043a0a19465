using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Security;

/// <summary>
/// The ACL users in effect on this node. They are the stored users, together with this node's own proposals
/// (<see cref="UserRules"/>). Modified at startup and on the apply thread; readable from any thread.
/// </summary>
/// <remarks>
/// The node follows its own, "local" users where the group has no records of its members' files: with an aclfile,
/// before the node is a member, and at group version 14. Commands override these too, except with an aclfile.
/// </remarks>
internal sealed class UserDirectory
{
    public const string DefaultName = AclUser.DefaultName;

    /// <summary>The default user's initial ACL rules: enabled, no password, all keys, channels and commands.</summary>
    public static readonly IReadOnlyList<string> DefaultRules = ["on", "nopass", "~*", "&*", "+@all"];

    private readonly Lock _lock = new();
    private readonly SecuritySection _options;
    private readonly SortedDictionary<string, AclRights> _local = new(StringComparer.Ordinal);
    private readonly SortedDictionary<string, AclUser> _effective = new(StringComparer.Ordinal);

    // Until this node is a member of a group it has no log, so ACL SETUSER creates local users. These are called
    // provisional: they are in _local, but do not come from the configuration.
    private readonly HashSet<string> _provisional = new(StringComparer.Ordinal);

    // The users as this node's files describe them.
    private readonly SortedDictionary<string, AclRights> _saved = new(StringComparer.Ordinal);

    // The local users that a command has changed or deleted before this node became a member.
    private readonly HashSet<string> _changedLocally = new(StringComparer.Ordinal);

    // The rights that the replay has reached while the remembered users apply.
    private readonly Dictionary<string, AclRights?> _replayed = new(StringComparer.Ordinal);

    private volatile ReplicatedUsers? _remembered;
    private volatile bool _isGoverned;
    private volatile bool _mayLosePassword;
    private volatile bool _hasRetiredRequirePass;

    // CONFIG SET has emptied requirepass, but the default user still inherits stored passwords.
    private bool _isRemovingPassword;

    // Whether the next start would find no password for the default user.
    private bool _isDefaultOpenInFiles;

    public UserDirectory(CommandTable table, SecuritySection options)
    {
        Table = table;
        Log = new AclLog(() => options.AclLogMaxLength);
        _options = options;
        Replicated = new ReplicatedUsers(table, OnStoredUserChanged);
        Replicated.RecordsChanged += OnRecordsChanged;
        AclRights rights = Rules.NewUser();
        _ = Rules.Apply(rights, DefaultRules, out rights); // these rules are valid, so there is no error
        _local[DefaultName] = rights;
        Default = _effective[DefaultName] = new AclUser(DefaultName, rights);
    }

    /// <summary>The command table, ignoring rename-command.</summary>
    public CommandTable Table { get; }

    public AclLog Log { get; }

    /// <summary>The users that were defined through the Raft log.</summary>
    public ReplicatedUsers Replicated { get; }

    /// <summary>The newest stored users that this node knows: during a replay, those of its last run.</summary>
    public ReplicatedUsers Known => _remembered ?? Replicated;

    public FileLines Files { get; } = new();

    /// <summary>Null in a tool, and until the host exists, which needs the users first.</summary>
    public IMemberFiles? Member { get; set; }

    /// <summary>Whether the group's records of its members' files decide for this node.</summary>
    public bool IsGoverned => _isGoverned;

    /// <summary>Whether this node demands the stored password only until all members' files lack it too.</summary>
    public bool MayLosePassword => _mayLosePassword;

    public bool HasRetiredRequirePass => _isGoverned && _hasRetiredRequirePass;

    /// <summary>The default user as the other members have it; null if each follows its own files.</summary>
    public AclRights? DefaultOfGroup =>
        IsGoverned ? Known.Find(DefaultName)?.Rights
        : IsReplicated(DefaultName) ? Default.Rights
        : null;

    /// <summary>The users by this node's files and by commands, whatever the other members' files say.</summary>
    public IReadOnlyList<AclUser> AsConfigured
    {
        get
        {
            lock (_lock)
            {
                return [.. _effective.Keys.Union(_local.Keys).Order(StringComparer.Ordinal).Select(FindAsConfigured)
                    .OfType<AclUser>()];
            }
        }
    }

    /// <summary>The user of a connection before it logs in. Never deleted.</summary>
    public AclUser Default { get; }

    /// <summary>The login of a connection that has not authenticated.</summary>
    public ClientLogin Anonymous => new(Default, Password: "", Table);

    /// <summary>A rule interpreter that uses the current acl-pubsub-default.</summary>
    public AclRules Rules => new(Table, _options.NewUsersSeeAllChannels);

    public bool NewUsersSeeAllChannels => _options.NewUsersSeeAllChannels;

    /// <summary>Whether users are in this node's aclfile instead of the log.</summary>
    public bool UsesFile => _options.AclFile.Length > 0;

    /// <summary>Whether connections need no password.</summary>
    public bool AllowsAnonymous => Default.Rights is { NeedsNoPassword: true, IsEnabled: true };

    /// <summary>Raised when a user is deleted. Its connections must be closed.</summary>
    public event Action<AclUser>? Deleted;

    /// <summary>Raised when a user's rights change, with the previous rights.</summary>
    public event Action<AclUser, AclRights>? Changed;

    /// <summary>Raised when a user is created, or may have gained a right.</summary>
    public event Action<AclUser>? Widened;

    /// <summary>All users, sorted by name in ordinal order.</summary>
    public IReadOnlyList<AclUser> All
    {
        get
        {
            lock (_lock)
                return [.. _effective.Values];
        }
    }

    /// <summary>The local users, from this node's configuration.</summary>
    public IReadOnlyList<(string Name, AclRights Rights)> LocalUsers
    {
        get
        {
            lock (_lock)
                return [.. _local.Select(pair => (pair.Key, pair.Value))];
        }
    }

    /// <summary>The users whose rights in this node's files may differ from the effective ones.</summary>
    public IReadOnlyList<(AclUser User, AclRights Saved)> Overridden
    {
        get
        {
            lock (_lock)
            {
                return
                [
                    .. from pair in _saved
                       where _effective.TryGetValue(pair.Key, out AclUser? user) && user.Rights != pair.Value
                       select (_effective[pair.Key], pair.Value),
                ];
            }
        }
    }

    /// <summary>The hash of requirepass; null if it is not set.</summary>
    public string? RequirePassHash =>
        _options.RequirePass is { Length: > 0 } password ? AclPassword.Hash(ByteText.Encode(password)) : null;

    /// <summary>
    /// Whether the default user has a password that no file has. The group must not store it in place of "nopass",
    /// because restarted nodes would then demand it, but not know it for their own logins.
    /// </summary>
    public bool HasUnsavedPassword => _isDefaultOpenInFiles && FindLocal(DefaultName) is { Passwords.Count: > 0 };

    /// <summary>Whether the default user's password is one that emptying requirepass has not begun to remove.</summary>
    public bool DemandsStoredPassword =>
        IsReplicated(DefaultName) && Default.Rights.Passwords.Count > 0 && !_isRemovingPassword;

    /// <summary>Records that the files have the present requirepass.</summary>
    public void MarkRequirePassSaved() => _isDefaultOpenInFiles = FindLocal(DefaultName)!.NeedsNoPassword;

    /// <summary>The hash with which this node logs in to others, if that is requirepass; otherwise empty.</summary>
    public string PeerPasswordHash(RaftSection raft) =>
        raft is { ClusterUser: DefaultName, ClusterPassword.Length: 0 } ? RequirePassHash ?? "" : "";

    /// <summary>Records that the files have the effective rights of these users.</summary>
    public void MarkSaved(IEnumerable<AclUser> users)
    {
        lock (_lock)
        {
            foreach (AclUser user in users)
                _saved[user.Name] = user.Rights;
        }
    }

    /// <summary>Uses the users of this node's last run until the replay of its log has reached them.</summary>
    public void Remember(ReplicatedUsers users)
    {
        _remembered = users;
        RefreshAll(users.Names);
    }

    public void EndRemembering()
    {
        if (_remembered is null)
            return;

        _remembered = null;
        _replayed.Clear();
        RefreshAll(Replicated.Names.Concat(All.Select(user => user.Name)));
    }

    /// <summary>Whether a stored user can still log in with the credentials of a line that is gone.</summary>
    public bool HasOutlivedItsLine(string name) => FindLocal(name) is null && Replicated.Find(name) is
    {
        InheritsPasswords: true,
        Rights: { IsEnabled: true } and ({ NeedsNoPassword: true } or { Passwords.Count: > 0 }),
    };

    /// <summary>Whether a command has changed or deleted the user through the log.</summary>
    public bool IsReplicated(string name) => !UsesFile && Known.Find(name) is { IsFromFiles: false };

    /// <summary>Whether the log overrides the user's configured passwords.</summary>
    public bool HasReplicatedPasswords(string name) => IsReplicated(name) && !Known.InheritsPasswords(name);

    /// <summary>Whether this node's configuration accepts a login, as it was read or as it was rewritten.</summary>
    public bool IsConfigured(string name, string hash)
    {
        lock (_lock)
        {
            return _local.GetValueOrDefault(name)?.Accepts(hash) == true
                || _saved.GetValueOrDefault(name)?.Accepts(hash) == true;
        }
    }

    /// <summary>Whether a lone node's files accept a login, and may yet change the replicated user to do so.</summary>
    public bool MayAcceptAfterStart(string name, string hash) =>
        !Files.IsStartAnnounced && Replicated.Announced.Members.Length == 1 && IsReplicated(name)
        && IsConfigured(name, hash);

    /// <summary>Compares an accepted login with this node's configuration.</summary>
    public LoginNeeds NeedsOf(string name, string hash)
    {
        LoginNeeds needs = FindLocal(name)?.Accepts(hash) == true ? LoginNeeds.None : LoginNeeds.StoredUser;
        IReadOnlyList<string> configured = ConfiguredPasswordsOf(name);
        if (configured.Contains(hash))
            return needs;

        if (configured.Count > 0)
            needs |= LoginNeeds.OverriddenPasswords;

        return needs | LoginNeeds.StoredPassword;
    }

    /// <summary>The hashes that a replicated user inherits: those of its line, or else that of requirepass.</summary>
    public IReadOnlyList<string> ConfiguredPasswordsOf(string name)
    {
        if (FindLocal(name) is { Passwords.Count: > 0 } local)
            return local.Passwords;

        return name == DefaultName && RequirePassHash is { } hash ? [hash] : [];
    }

    /// <summary>The local users that the log has too, for <see cref="MemberPasswords"/>.</summary>
    public IEnumerable<(string Name, IReadOnlyList<string> Hashes)> Announcement()
    {
        Replicated.TryFind(DefaultName, out AclRights? stored);
        bool withholdsPassword = HasUnsavedPassword && stored is { NeedsNoPassword: true };
        foreach ((string name, _) in LocalUsers.Where(local => IsReplicated(local.Name)))
        {
            IReadOnlyList<string> hashes = Replicated.InheritsPasswords(name) ? ConfiguredPasswordsOf(name) : [];
            if (name != DefaultName)
                yield return (name, hashes);
            else if (_isRemovingPassword)
                yield return (name, [MemberPasswords.NoPassword]);
            else if (hashes.Count > 0 && !withholdsPassword) // every node has the default user
                yield return (name, hashes);
        }
    }

    /// <summary>Whether another node can open a link with these credentials of an ACL user.</summary>
    public bool AllowsPeerLogin(AclRights rights, string password) =>
        rights.Accepts(AclPassword.Hash(ByteText.Encode(password))) && Replicated.AllowsLinks(rights);

    /// <summary>Whether changes to users go through the log, as they do on a member without an aclfile.</summary>
    public bool AreReplicated(NodeStatus status) => !UsesFile && status.State != NodeState.Uninitialized;

    public AclUser? Find(string name)
    {
        lock (_lock)
            return _effective.GetValueOrDefault(name);
    }

    public AclUser? Find(ReadOnlySpan<byte> name) => Find(AclText.Decode(name));

    /// <summary>
    /// The log index after which a user has always had its present rights. It may read only that part of the past.
    /// </summary>
    public long RightsSince(string name, IGroupView group)
    {
        // The files may have changed while the node was down. The default user is spared, as most have no rules for it.
        bool isFromFiles = name != DefaultName && !IsReplicated(name);
        return Math.Max(Find(name)?.WidenedAt ?? 0, isFromFiles ? group.LastIndexAtStartup : 0);
    }

    /// <summary>
    /// A user as this node's file should describe it. A password that is being removed still applies until all members
    /// have removed it, but in the file it would return with the next restart.
    /// </summary>
    public AclUser? FindForFile(string name) => name == DefaultName && _isRemovingPassword
        ? new AclUser(name, FindAsConfigured(name)!.Rights.WithCredentials([], isOpen: true)) : FindAsConfigured(name);

    /// <summary>Looks up a local user, even if a replicated user hides it.</summary>
    public AclRights? FindLocal(string name)
    {
        lock (_lock)
            return _local.GetValueOrDefault(name);
    }

    /// <summary>The user, if it exists and is enabled and the password is right.</summary>
    public AclUser? Authenticate(ReadOnlySpan<byte> name, ReadOnlySpan<byte> password)
    {
        if (Find(name) is not { Rights: { IsEnabled: true } rights } user)
            return null;
        return rights.NeedsNoPassword || AclPassword.Matches(rights, password) ? user : null;
    }

    /// <summary>Whether the user may run CONFIG SET. CONFIG GET shows passwords only to such users.</summary>
    public bool MaySetOptions(AclUser user) =>
        Table.FindSubcommand(Table.Find("config"u8)!, "set"u8) is { } set
            && user.Rights.Selectors.Exists(selector => selector.Commands.Has(set));

    /// <summary>Creates or updates a local user, from the configuration or from ACL SETUSER.</summary>
    public void SetLocal(string name, AclRights rights, bool isFromSetUser = false)
    {
        lock (_lock)
        {
            if (isFromSetUser && !UsesFile && !_local.ContainsKey(name))
                _provisional.Add(name);
            if (isFromSetUser && !UsesFile)
                _changedLocally.Add(name);

            _local[name] = rights;
        }

        Refresh(name);
    }

    /// <summary>Deletes a local user. Returns false if there is no such user, or if it is the default user.</summary>
    public bool DeleteLocal(string name)
    {
        bool existed;
        lock (_lock)
        {
            existed = name != DefaultName && _local.Remove(name);
            if (existed && !UsesFile)
                _changedLocally.Add(name);

            _provisional.Remove(name);
            _saved.Remove(name);
        }

        Refresh(name);
        return existed;
    }

    /// <summary>Replaces the local users (ACL LOAD). Users that still exist keep their connections.</summary>
    public void ReplaceLocal(IReadOnlyDictionary<string, AclRights> users)
    {
        foreach ((string name, _) in LocalUsers.Where(local => !users.ContainsKey(local.Name)))
            DeleteLocal(name);

        foreach ((string name, AclRights rights) in users)
            SetLocal(name, rights);

        MarkSaved(All);
    }

    /// <summary>Makes requirepass the default user's only password. An empty password means nopass.</summary>
    public void SetDefaultPassword(string password)
    {
        // The ACL rule "resetpass" removes all passwords, and ">secret" adds one.
        string[] rules = password.Length > 0 ? ["resetpass", ">" + AclText.FromOption(password)] : ["nopass"];
        AclRights before;
        lock (_lock)
            before = _local[DefaultName];

        _ = Rules.Apply(before, rules, out AclRights rights);
        _isRemovingPassword = password.Length == 0;
        Files.SetPassword = (RequirePassHash ?? "", Known.Lines.ChangedAt(DefaultName, LinePart.Digests));
        SetLocal(DefaultName, rights);
        MarkSaved([FindForFile(DefaultName)!]);
    }

    private void OnStoredUserChanged(string name)
    {
        // The revision does not count this change yet.
        if (Replicated.Revision >= _remembered?.Revision)
            EndRemembering();

        if (_remembered is null)
        {
            Refresh(name);
            return;
        }

        // The replay fills the journal, and a user may read only the part in which it had its rights.
        AclRights? before = _replayed.TryGetValue(name, out AclRights? replayed) ? replayed : FindLocal(name);
        AclRights? after = _replayed[name] = Replicated.Find(name)?.Rights;
        if (after is not null && (before is null || after.MayExceed(before)) && Find(name) is { } user)
            Widened?.Invoke(user);
    }

    private void OnRecordsChanged()
    {
        if (Replicated.Revision > _remembered?.Revision)
            EndRemembering();
        else if (_remembered is null && (IsGoverned || Replicated.Proposals.HasRecords))
            RefreshAll([]);
    }

    private void RefreshAll(IEnumerable<string> further)
    {
        foreach (string name in LocalUsers.Select(user => user.Name).Union(Known.NamesFromFiles).Union(further))
            Refresh(name);
    }

    /// <summary>Updates the effective user after a local or replicated change, then raises its event.</summary>
    private void Refresh(string name)
    {
        AclUser? deleted = null;
        AclUser? changed = null;
        AclUser? widened = null;
        AclRights? before = null;
        lock (_lock)
        {
            DropSupersededProvisionalUser(name);
            AclRights? rights = EffectiveRightsOf(name);
            if (name == DefaultName)
                _isRemovingPassword &= Known.InheritsPasswords(name) && rights is { NeedsNoPassword: false };

            AclUser? user = _effective.GetValueOrDefault(name);
            if (rights is null)
            {
                deleted = user;
                user?.IsDeleted = true;
                _effective.Remove(name);
            }
            else if (user is null)
            {
                widened = new AclUser(name, rights);
                _effective.Add(name, widened);
            }
            else if (user.Rights != rights)
            {
                changed = user;
                before = user.Rights;
                widened = rights.MayExceed(before) ? user : null;
                user.Rights = rights;
            }
        }

        if (deleted is not null)
            Deleted?.Invoke(deleted);

        if (widened is not null)
            Widened?.Invoke(widened);

        if (changed is not null)
            Changed?.Invoke(changed, before!);
    }

    /// <summary>
    /// Removes a provisional user if the group has a replicated user of that name and is unaware of the local one.
    /// Deleting the replicated user leaves no tombstone then, so the provisional one would reappear. Requires the lock.
    /// </summary>
    private void DropSupersededProvisionalUser(string name)
    {
        bool isKnownToGroupOnlyAsReplicated = Replicated.HidesNoLocalUser(name);
        if (isKnownToGroupOnlyAsReplicated && _provisional.Remove(name))
            _local.Remove(name);
    }

    private AclUser? FindAsConfigured(string name)
    {
        AclRights? rights = (UsesFile ? null : Known.Find(name)) switch
        {
            null or { IsFromFiles: true } => FindLocal(name),
            { InheritsPasswords: true } stored => stored.Rights?.WithPasswords(ConfiguredPasswordsOf(name)),
            var stored => stored.Rights,
        };
        return rights is null ? null : new AclUser(name, rights);
    }

    /// <summary>Null if there is no such user. Requires the lock.</summary>
    private AclRights? EffectiveRightsOf(string name)
    {
        AclRights? configured = FindAsConfigured(name)?.Rights;
        LineAnnouncement? file = Member?.Describe();
        _isGoverned = !UsesFile && file is not null && Known.Proposals.Govern(file.Node, file.ClusterId);
        StoredUser? stored = Known.Find(name);
        bool isFromFiles = stored is null or { IsFromFiles: true };
        bool isOnlyInLog = stored is { HidesLocal: false } && !_local.ContainsKey(name);
        if (!_isGoverned || isOnlyInLog || (isFromFiles && _changedLocally.Contains(name)))
            return configured;

        UserRules rules = Known.Proposals.RulesFor(file!, name, Member!.Shards);
        AclRights? rights = rules.ForMember(configured);
        if (name == DefaultName)
        {
            _mayLosePassword = rules.MayLosePassword && rights is { NeedsNoPassword: false };
            _hasRetiredRequirePass = RequirePassHash is { } hash && Known.Proposals.IsRetired(name, hash);
        }

        // The node's own form keeps the order of its line in ACL LIST.
        bool isAsConfigured = isFromFiles && rights is not null && configured?.IsEnabled == rights.IsEnabled
            && configured.HasCredentialsOf(rights) && configured.HasPermissionsOf(rights);
        return isAsConfigured ? configured : rights;
    }
}
