using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Acl;

/// <summary>
/// Turns the members' announcements into ballots, and stores what <see cref="UserRules"/> decides. It also remembers
/// the retired passwords and users. Replicated from <see cref="GroupVersion.StoredUsers"/> on; apply thread only.
/// </summary>
/// <remarks>A group without users and passwords has no records, because its members announce nothing.</remarks>
internal sealed class FileProposals(ReplicatedUsers users)
{
    public const int MaxRetired = 4096;

    private const string Field = "raft-users-proposals";
    private const byte Format = 1;

    private static readonly LinePart[] Parts = Enum.GetValues<LinePart>();
    private static readonly LinePart[] PasswordParts = [LinePart.Passwords, LinePart.RequirePass, LinePart.Digests];

    // Whether each member has announced its files. One that has joined since the first record is missing until then.
    private readonly SortedDictionary<int, bool> _members = [];

    // Digests, the oldest first. That of a user has an empty hash.
    private readonly List<string> _retired = [];

    private volatile string _clusterId = "";

    /// <summary>Thread-safe.</summary>
    public bool HasRecords => _clusterId.Length > 0;

    private MemberLines Lines => users.Lines;

    private IEnumerable<int> Announcers => users.Announced.Members.Where(node => _members.GetValueOrDefault(node));

    /// <summary>
    /// Whether the records decide for a node. They may instead have come with an import, or precede the node's join.
    /// Thread-safe.
    /// </summary>
    public bool Govern(int node, string clusterId) =>
        HasRecords && clusterId == _clusterId && users.Announced.Members.Contains(node);

    /// <summary>Whether some member's files define the user.</summary>
    public bool IsConfigured(string name) => Announcers.Any(node => RecordOf(node, name).HasLine);

    public bool IsRetired(string name, string hash) => _retired.Contains(DigestOf(name, hash));

    /// <summary>The users that an announcement concerns, in a fixed order.</summary>
    public string[] NamesFor(LineAnnouncement file) =>
        [.. file.Lines.Keys.Union(Lines.Users).Union(users.NamesFromFiles).Order(StringComparer.Ordinal)];

    /// <summary>The rules as they stand once these files are announced. The records must govern their node.</summary>
    public UserRules RulesFor(LineAnnouncement file, string name, ISharedItemObserver? shards = null) =>
        RulesFor(file, name, Foresee(file, name), shards);

    /// <summary>Whether announcing these files would change a user.</summary>
    public bool WouldChangeUser(LineAnnouncement file, ISharedItemObserver? shards) =>
        NamesFor(file).Any(name => RulesFor(file, name, shards).ForGroup() != users.Find(name)?.Rights);

    /// <summary>Whether the records have these files.</summary>
    public bool Include(LineAnnouncement file) => _members.GetValueOrDefault(file.Node)
        && NamesFor(file).All(name => Foresee(file, name).IsLike(RecordOf(file.Node, name)));

    public void Apply(LineAnnouncement file, ISharedItemObserver? shards)
    {
        if (!users.Announced.Members.Contains(file.Node))
            return;

        if (file.ClusterId != _clusterId)
            Begin(file.ClusterId);

        string[] names = NamesFor(file);
        Ballot[] ballots = Array.ConvertAll(names, name => Foresee(file, name));
        _members[file.Node] = true;
        foreach ((string name, Ballot ballot) in names.Zip(ballots))
            Record(file.Node, name, ballot);

        foreach ((string name, Ballot ballot) in names.Zip(ballots))
            Decide(name, RulesFor(file, name, ballot, shards), shards);

        users.OnRecordsChanged();
    }

    /// <summary>Called before each change of a stored user.</summary>
    public void OnUserChanging(string name, StoredUser? before, StoredUser? after)
    {
        // No file can bring back the passwords of a user that only commands know, and those may be many.
        if (!HasRecords || (before?.HidesLocal != true && after?.HidesLocal != true && !IsConfigured(name)))
            return;

        List<string> next = after?.Rights?.Passwords ?? [];
        foreach (string hash in (before?.Rights?.Passwords ?? []).Except(next))
            Retire(DigestOf(name, hash));

        foreach (string hash in after?.Rights is null ? next : next.Append(""))
            _retired.Remove(DigestOf(name, hash));
    }

    /// <summary>Lets the files propose anew, because a restore has taken back a command that overrode them.</summary>
    public void Reopen(string name)
    {
        foreach (int node in Announcers.Where(node => RecordOf(node, name).HasLine))
        {
            _retired.RemoveAll(RecordOf(node, name).Digests.Contains);
            Lines.Put(node, name, LinePart.Digests, LineHistory.Unchanged(UserLine.Withheld));
            Lines.ForgetChange(name, LinePart.Digests);
        }
    }

    public void ForgetFormerMembers()
    {
        foreach (int node in _members.Keys.Except(users.Announced.Members).ToArray())
            _members.Remove(node);
    }

    public void Save(RdbExtras extras)
    {
        if (!HasRecords)
            return;

        ByteBuilder bytes = new ByteBuilder().Put(Format).PutWord(AclText.Bytes(_clusterId))
            .PutWords(_retired.ConvertAll(digest => AclText.Bytes(digest))).Put(_members.Count);
        foreach ((int node, bool hasAnnounced) in _members)
            bytes.Put(node).PutFlag(hasAnnounced);

        extras.Add(Field, bytes.ToArray());
    }

    public void Restore(RdbExtras extras)
    {
        _members.Clear();
        _retired.Clear();
        if (extras.Find(Field) is not { } saved)
        {
            _clusterId = "";
            return;
        }

        if (saved is not [Format, ..])
            throw new FormatException($"{Field} has an unknown format");

        ByteReader reader = new(saved, 1);
        _clusterId = AclText.Decode(reader.Word());
        _retired.AddRange(reader.Words().Select(digest => AclText.Decode(digest)));
        for (int left = reader.Int(); left > 0; left--)
            _members[reader.Int()] = reader.Byte() != 0;
    }

    private string DigestOf(string name, string hash) => LineAnnouncement.Digest(_clusterId, name, hash);

    private Ballot RecordOf(int node, string name) => new(Array.ConvertAll(Parts, part => Lines.Get(node, name, part)));

    private UserRules RulesFor(LineAnnouncement file, string name, Ballot own, ISharedItemObserver? shards)
    {
        IEnumerable<Ballot> others = Announcers.Where(node => node != file.Node).Select(node => RecordOf(node, name))
            .Where(ballot => ballot[LinePart.Digests].Now != UserLine.Withheld);
        return new UserRules(name, users.Find(name), file, own, [own, .. others])
        {
            Members = users.Announced.Members.Length,
            Parser = users.ParserWith(file.HasAllChannels),
            Retired = _retired,
            FollowsCoordinator = shards is { AcceptsChanges: false },
            HasOtherGroups = shards is { HasOtherGroups: true },
        };
    }

    /// <summary>The present members have followed their own files so far, so they propose all of these.</summary>
    private void Begin(string clusterId)
    {
        Restore([]);
        foreach (string name in users.NamesFromFiles.ToArray())
            users.Forget(name);

        users.Announced.Clear();
        Lines.BelongTo(clusterId);
        foreach (int node in users.Announced.Members)
            _members[node] = false;

        _clusterId = clusterId;
    }

    /// <summary>The member's ballot once it has announced these files.</summary>
    private Ballot Foresee(LineAnnouncement file, string name)
    {
        StoredUser? stored = users.Find(name);
        Ballot last = RecordOf(file.Node, name);
        bool hasAnnounced = _members.GetValueOrDefault(file.Node);
        bool hasJoined = !hasAnnounced && (file.HasJoined || !_members.ContainsKey(file.Node));
        bool isFirst = !hasAnnounced || last[LinePart.Digests].Now == UserLine.Withheld;

        LineHistory passwords = NextOfLine(LinePart.Passwords), requirePass = NextOfLine(LinePart.RequirePass);
        bool usesRequirePass = UsesRequirePass();
        if (!usesRequirePass && !file.LineOf(name).NeedsNoPassword)
            requirePass = requirePass with { Before = requirePass.Now };

        LineHistory channels = LineHistory.Unchanged(
            file.HasAllChannels && file.Lines.ContainsKey(name) ? UserLine.On : UserLine.Absent);
        return new Ballot([NextOfLine(LinePart.Switch), passwords, NextOfLine(LinePart.Permissions), requirePass,
            NextOfDigests(), channels]);

        LineHistory NextOfLine(LinePart part)
        {
            string value = MemberLines.ValueOf(file, (name, part));
            if (!isFirst || (stored is { IsFromFiles: false } && !hasJoined && IsKnown(part)))
                return Follow(last[part], part, value, file.ReadAt);

            // What a command has stored overrides a file of which no change is known.
            return stored is { IsFromFiles: false } ? LineHistory.Unchanged(value) : First(part, value);
        }

        LineHistory NextOfDigests()
        {
            if (name == AclUser.DefaultName && file.SetPassword is { } set)
            {
                LineHistory before = isFirst ? LineHistory.Unchanged(UserLine.Absent) : last[LinePart.Digests];
                return Follow(before, LinePart.Digests, set is "" ? UserLine.NoPass : Digests([set]), file.SetAt);
            }

            UserLine line = file.LineOf(name);
            string value = usesRequirePass ? Digests([line.RequirePass])
                : line.Hashes.Length > 0 ? Digests(line.Hashes)
                : line.Passwords;
            if (!isFirst)
                return Follow(last[LinePart.Digests], LinePart.Digests, value, file.ReadAt);

            // A member that has never had the stored password has not dropped it.
            return value == UserLine.NoPass && (stored is not null || name == AclUser.DefaultName)
                ? LineHistory.Unchanged(value) : First(LinePart.Digests, value);
        }

        // The passwords of a line override requirepass, unless CONFIG REWRITE has copied them there.
        bool UsesRequirePass()
        {
            UserLine line = file.LineOf(name);
            if (line.RequirePass == UserLine.Absent || line.Hashes.Contains(line.RequirePass))
                return false;

            bool inherits = stored is { InheritsPasswords: true, IsFromFiles: false };
            if (line.NeedsNoPassword || (line.Hashes is [] && inherits))
                return true;

            bool isRewritten = !passwords.IsEdited && passwords.Before != passwords.Authored;
            return isRewritten && (requirePass.IsEdited || last[LinePart.Digests].Now == Digests([line.RequirePass]));
        }

        bool IsKnown(LinePart part) => Lines.Find(file.Node, name, part) is not null;

        string Digests(string[] hashes) => UserLine.FormatPasswords(hashes.Select(hash => DigestOf(name, hash)));

        LineHistory First(LinePart part, string value) =>
            hasJoined || Math.Max(file.ReadAt, 0) < Lines.ChangedAt(name, part)
                ? LineHistory.Unchanged(value) : LineHistory.Unchanged(UserLine.Absent) with { Now = value };

        // A value that was read before the user's last change proposes nothing.
        LineHistory Follow(LineHistory history, LinePart part, string value, long readAt) =>
            value != history.Now && readAt < Lines.ChangedAt(name, part)
                ? history with { Now = value, Before = value } : history with { Now = value };
    }

    private void Record(int node, string name, Ballot ballot)
    {
        // A file may have kept a password that the group replaced before it had any records.
        Ballot last = RecordOf(node, name);
        StoredUser? stored = users.Find(name);
        bool wasProposal = stored is { InheritsPasswords: false }
            ? last.HasEditedPasswords : last[LinePart.Digests].IsEdited;
        if (stored is not null && !wasProposal)
        {
            IEnumerable<string> inUse = (stored.Rights?.Passwords ?? []).Select(hash => DigestOf(name, hash));
            foreach (string digest in last.Digests.Except(ballot.Digests).Except(inUse))
                Retire(digest);
        }

        foreach (LinePart part in Parts)
            Lines.Put(node, name, part, ballot[part]);
    }

    private void Decide(string name, UserRules rules, ISharedItemObserver? shards)
    {
        StoredUser? stored = users.Find(name);
        AclRights? before = stored?.Rights, after = rules.ForGroup();
        foreach (int node in Announcers)
            Settle(node, name, rules, after);

        if (after == before)
            return;

        // A decision ends the other proposals. But members that agree on no password keep their own.
        bool isLeftOpen = after is { NeedsNoPassword: false, Passwords: [] };
        foreach (LinePart part in Parts.Where(IsDecided))
            Lines.OnUserChanged(name, part, users.EntryIndex());

        if (after is null && stored!.IsFromFiles)
        {
            Retire(DigestOf(name, hash: ""));
            Lines.OnUserForgotten(name);
        }

        users.StoreVote(name, after);
        bool isOwnAffair = stored is null or { IsFromFiles: true } || (stored.InheritsPasswords && after is not null
            && !IsDecided(LinePart.Switch) && !IsDecided(LinePart.Permissions));
        if (!isOwnAffair)
            shards?.OnItemChanged(SharedItemKind.User, name);

        bool IsDecided(LinePart part) => part switch
        {
            LinePart.Channels => false,
            _ when PasswordParts.Contains(part) =>
                !isLeftOpen && (before is null || after is null || !after.HasCredentialsOf(before)),
            _ when before is null || after is null => true,
            LinePart.Switch => after.IsEnabled != before.IsEnabled,
            _ => !after.HasPermissionsOf(before),
        };
    }

    /// <summary>Ends a member's proposals that the stored user fulfils.</summary>
    private void Settle(int node, string name, UserRules rules, AclRights? rights)
    {
        Ballot ballot = RecordOf(node, name);
        foreach (LinePart part in Parts.Where(part => ballot[part].IsEdited && rules.Agrees(ballot, part, rights)))
            Lines.Put(node, name, part, LineHistory.Unchanged(ballot[part].Now));
    }

    private void Retire(string digest)
    {
        _retired.Remove(digest);
        _retired.Add(digest);
        if (_retired.Count > MaxRetired)
            _retired.RemoveAt(0);
    }
}
