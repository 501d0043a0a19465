namespace Redis.Server.Engine.Acl;

/// <summary>
/// Decides what the members' files do to one user, and what one member accepts meanwhile. It changes nothing.
/// </summary>
/// <remarks>
/// Every user is stored in the log. A member <i>proposes</i> a part of a user if its files have changed that part
/// since the group last did, so neither an unchanged file nor that of a joining node proposes anything.
/// <code>
/// proposal                          at the member itself       for the group
/// a new password or user            applies at once            stored by a majority
/// a retired password or user        has no effect              stored by a majority
/// a password or user less           has no effect              retired by a majority
/// on, off, other permissions        has no effect              stored by a majority
/// no password, an open default      has no effect              stored by all, but not against a command
/// a file from before a rewrite      has no effect              a majority may only take rights away
/// </code>
/// Where no command has spoken, files on which all members agree need no proposal, so that machines can be replaced.
/// </remarks>
/// <param name="name">The user's name.</param>
/// <param name="stored">The user in the log; null if there is none.</param>
/// <param name="file">The files of the member that asks. Only they have the hashes of its passwords.</param>
/// <param name="own">That member's ballot.</param>
/// <param name="ballots">The ballots that are known, including that one.</param>
internal sealed class UserRules(
    string name, StoredUser? stored, LineAnnouncement file, Ballot own, IReadOnlyList<Ballot> ballots)
{
    /// <summary>The number of members, including learners, because these serve clients too.</summary>
    public required int Members { get; init; }

    public required AclRules Parser { get; init; }

    /// <summary>The digests of the passwords and users that the group has given up.</summary>
    public required IReadOnlyCollection<string> Retired { get; init; }

    /// <summary>Whether another shard group decides on whatever commands have stored.</summary>
    public bool FollowsCoordinator { get; init; }

    public bool HasOtherGroups { get; init; }

    /// <summary>Whether the password would go if all members' files were like this one's.</summary>
    public bool MayLosePassword => own.LacksPassword && FilesGovernPasswords
        && (FilesGovern || (Proposes(own) && !own.HasEditedPasswords));

    /// <summary>Whether the member has edited a user that a command has stored, so far without effect.</summary>
    public bool IsAwaited => !FilesGovern && (Proposes(own) || IsEdited(own, LinePart.Switch)
        || IsEdited(own, LinePart.Permissions));

    private int Majority => (Members / 2) + 1;

    private bool IsDefault => name == AclUser.DefaultName;

    private bool FilesGovern => stored is null or { IsFromFiles: true };

    private bool FilesGovernPasswords => stored is null or { InheritsPasswords: true };

    private bool IsRetiredUser => Retired.Contains(DigestOf(hash: ""));

    private UserLine Line => file.LineOf(name);

    private string[] OwnPasswords =>
        [.. Line.Hashes.Union([Line.RequirePass, file.SetPassword ?? ""]).Where(hash => Has(own, hash))];

    /// <summary>The rights that the group stores, given these ballots; null if the user does not exist.</summary>
    public AclRights? ForGroup()
    {
        bool mayEdit = FilesGovern || !FollowsCoordinator;
        if (stored?.Rights is not { } rights)
            return mayEdit ? Create() : null;
        if (!own.HasLine)
            return mayEdit && IsRemoved() ? null : rights;

        if (mayEdit || FilesGovernPasswords)
            rights = own.LacksPassword ? Open(rights) : VoteOnPasswords(rights);
        if (!mayEdit)
            return rights;

        rights = Vote(LinePart.Switch, rights, rights.WithSwitch(Line.IsEnabled));
        return Vote(LinePart.Permissions, rights, WithOwnPermissions(rights));
    }

    /// <summary>The rights that apply at the member; null if the user does not exist there.</summary>
    /// <param name="configured">The user as the member's configuration alone describes it.</param>
    public AclRights? ForMember(AclRights? configured)
    {
        // A lone node is its own majority, and its clients expect its files to apply from the start.
        AclRights? rights = Members == 1 ? ForGroup() : stored?.Rights;
        if (rights is null)
            return stored is null && (IsDefault || (Proposes(own) && !IsRetiredUser)) ? configured : null;
        if (Members == 1)
            return rights;

        if (IsDefault && FilesGovernPasswords && Proposes(own) && file.SetPassword is { Length: > 0 })
            return rights.WithPasswords(OwnPasswords); // CONFIG SET is no old file

        // A node demands its password rather than none, even if it has joined with it.
        bool applies = (Proposes(own) && !PredatesRewrite(own)) || (FilesGovernPasswords && rights.NeedsNoPassword);
        IEnumerable<string> fresh = OwnPasswords.Where(hash => !Retired.Contains(DigestOf(hash)));
        return applies ? rights.WithPasswords([.. rights.Passwords.Union(fresh)]) : rights;
    }

    /// <summary>Whether a ballot's part says what these rights say, so that nothing is left to propose.</summary>
    public bool Agrees(Ballot ballot, LinePart part, AclRights? rights)
    {
        if (rights is null || !ballot.HasLine)
            return rights is null && !ballot.HasLine;

        return part switch
        {
            LinePart.Switch => rights.IsEnabled == (ballot[part].Now == UserLine.On),
            LinePart.Permissions =>
                UserLine.TryParsePermissions(Parser, ballot[part].Now)?.HasPermissionsOf(rights) == true,
            _ when rights.NeedsNoPassword => ballot.LacksPassword,
            _ => ballot[LinePart.Digests].Now == UserLine.FormatPasswords(rights.Passwords.Select(DigestOf)),
        };
    }

    private string DigestOf(string hash) => LineAnnouncement.Digest(file.ClusterId, name, hash);

    private bool Has(Ballot ballot, string hash) => ballot.Digests.Contains(DigestOf(hash));

    private bool Proposes(Ballot ballot) =>
        FilesGovernPasswords ? ballot[LinePart.Digests].IsEdited : ballot.HasEditedPasswords;

    private bool PredatesRewrite(Ballot ballot) => !FilesGovernPasswords && ballot.PredatesRewrite;

    private bool IsEdited(Ballot ballot, LinePart part) =>
        !UserLine.AreSame(Parser, part, ballot[part].Now, ballot[part].Before);

    private bool IsLikeOwn(Ballot ballot, LinePart part) =>
        UserLine.AreSame(Parser, part, ballot[part].Now, own[part].Now)
        && (part != LinePart.Permissions || IsLikeOwn(ballot, LinePart.Channels));

    /// <summary>Whether a ballot has passwords, but only former ones.</summary>
    private bool IsOld(Ballot ballot) => ballot.Digests.Length > 0
        && stored?.Rights?.Passwords.Exists(hash => Has(ballot, hash)) != true
        && (PredatesRewrite(ballot) || ballot.Digests.All(Retired.Contains));

    private AclRights? Create()
    {
        if (UserLine.TryParsePermissions(Parser, Line.Permissions)?.WithSwitch(Line.IsEnabled) is not { } rights)
            return null;

        Ballot[] voters = [.. ballots.Where(one => IsLikeOwn(one, LinePart.Switch)
            && IsLikeOwn(one, LinePart.Permissions) && one.LacksPassword == own.LacksPassword)];

        // Until the default user is stored, a node without its line is open. So any majority may protect it.
        bool needsProposals = stored is not null || IsRetiredUser || (voters.Length < Members && !IsDefault);
        if (needsProposals)
            voters = Array.FindAll(voters, one => Proposes(one) && !PredatesRewrite(one));

        // The default user needs no record as long as it is what an empty configuration gives.
        bool isImplied = IsDefault && own.LacksPassword && rights is { IsEnabled: true, IsUnrestricted: true };
        if (voters.Length < Majority || isImplied)
            return null;

        string[] common = Array.FindAll(OwnPasswords, hash => voters.Count(one => Has(one, hash)) >= Majority);
        return rights.WithCredentials(common, own.LacksPassword);
    }

    /// <summary>A user that a command has created stays.</summary>
    private bool IsRemoved() => stored!.HidesLocal && !IsDefault
        && (ballots.Count(one => one.HasRemovedLine) >= Majority
            || (FilesGovern && ballots.Count(one => !one.HasLine) == Members));

    private AclRights Open(AclRights rights)
    {
        if (ballots.Count(one => one.LacksPassword) < Members)
            return rights;

        // After a command, the default user outlives a lost line or Secret even at all members.
        bool isWanted = (FilesGovernPasswords, IsDefault && !FilesGovern) switch
        {
            (true, false) => ballots.Any(Proposes),
            (true, true) => ballots.Any(Proposes)
                && (file.SetPassword is "" || !ballots.Any(one => one.HasEditedPasswords)),
            (false, false) => ballots.Count(one => Proposes(one) && !PredatesRewrite(one)) >= Majority,
            (false, true) => false,
        };
        return isWanted ? rights.WithCredentials([], isOpen: true) : rights;
    }

    private AclRights VoteOnPasswords(AclRights rights)
    {
        // A missing line or password abstains.
        Ballot[] voters = [.. ballots.Where(one => one.HasLine && !one.LacksPassword)];
        bool isUnanimous = FilesGovernPasswords && voters.Count(one => IsLikeOwn(one, LinePart.Digests)) == Members
            && (voters.Any(Proposes) || !own.Digests.Any(Retired.Contains));
        bool protectsData = IsDefault && FilesGovernPasswords && rights.NeedsNoPassword;
        if (!isUnanimous)
            voters = Array.FindAll(voters, one => Proposes(one) || (protectsData && !IsOld(one)));

        string[] added = Array.FindAll(OwnPasswords,
            hash => voters.Count(one => Has(one, hash) && !PredatesRewrite(one)) >= Majority);

        // An old file that does not get its password back must not take the present one away.
        voters = Array.FindAll(voters, one => !IsOld(one) || added.Any(hash => Has(one, hash)));
        if (voters.Length < Majority || ServesOtherGroups(rights))
            return rights;

        IEnumerable<string> kept = rights.Passwords.Where(hash => voters.Count(one => !Has(one, hash)) < Majority);
        return rights.WithCredentials([.. kept.Union(added)], isOpen: false);
    }

    /// <summary>Whether a command has added the nodes' password, and other groups may use the former one.</summary>
    private bool ServesOtherGroups(AclRights rights) => !FilesGovernPasswords && HasOtherGroups
        && file.LogsInWithRequirePass && rights.Passwords.Contains(Line.RequirePass) && Has(own, Line.RequirePass);

    private AclRights WithOwnPermissions(AclRights rights) =>
        UserLine.TryParsePermissions(Parser, Line.Permissions) is { } parsed && !parsed.HasPermissionsOf(rights)
            ? parsed.WithCredentials(rights.Passwords, rights.NeedsNoPassword).WithSwitch(rights.IsEnabled) : rights;

    private AclRights Vote(LinePart part, AclRights rights, AclRights edited)
    {
        if (edited == rights)
            return rights;

        Ballot[] alike = [.. ballots.Where(one => IsLikeOwn(one, part))];
        bool widens = edited.MayExceed(rights);
        int proposals = alike.Count(one => IsEdited(one, part)
            && (FilesGovern || !widens || !UserLine.AreSame(Parser, part, one[part].Now, one[part].Authored)));
        bool opensData = widens && IsDefault && edited is { IsEnabled: true, NeedsNoPassword: true };
        bool wins = (opensData, FilesGovern) switch
        {
            (false, true) => proposals >= Majority || alike.Length == Members,
            (false, false) => proposals >= Majority,
            (true, true) => proposals > 0 && alike.Length == Members,
            (true, false) => proposals >= Majority && alike.Length == Members && part != LinePart.Switch,
        };
        return wins ? edited : rights;
    }
}
