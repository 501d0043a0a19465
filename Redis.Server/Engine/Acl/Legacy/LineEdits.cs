using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Acl;

/// <summary>
/// At group version 14, lets an edit of the members' files change a user that a command has stored. From the next
/// version on, <see cref="UserRules"/> decides. Apply thread only.
/// </summary>
/// <remarks>
/// Each <see cref="LinePart"/> is judged by itself. An edit counts once all members have the same value, and a majority
/// has changed to it since that part of the user last changed. So an unchanged file reverts nothing, and neither does
/// one node that gets an old file, or that catches up with files which a command has overridden. A majority always
/// knows of the last change, because it has committed it.
/// </remarks>
/// <param name="context">The engine.</param>
/// <param name="announcement">The lines of a member, and so of all members where they agree.</param>
internal sealed class LineEdits(CommandContext context, LineAnnouncement announcement)
{
    private readonly ReplicatedUsers _users = ReplicatedUsers.Of(context);
    private readonly AclRules _parser = ReplicatedUsers.Of(context).ParserWith(announcement.HasAllChannels);

    private enum Verdict
    {
        None,

        /// <summary>
        /// The files are as they were before CONFIG REWRITE. A deploy that overwrites them does that too, so such an
        /// edit may only take rights away.
        /// </summary>
        Return,

        Edit,
    }

    /// <summary>Whether <see cref="Apply"/> would settle an edit, even if the announcement has no news.</summary>
    public bool HasAgreedEdit => AgreedUsers().Length > 0;

    /// <summary>The users whose lines this member has edited, but the other members have not.</summary>
    public string[] AwaitedUsers =>
    [
        .. Changed.Where(key => IsAwaited(key.User, key.Part)).Select(key => key.User).Distinct(),
    ];

    private IEnumerable<(string User, LinePart Part)> Changed =>
        _users.Lines.Changed.Where(key => _users.TryFind(key.User, out _));

    public void Apply()
    {
        if (!_users.Announced.Members.Contains(announcement.Node) || _users.Proposals.HasRecords)
            return;

        _users.Lines.Record(announcement);
        foreach (string user in AgreedUsers())
            ApplyTo(user);
    }

    private static bool IsOpen(AclRights rights) => rights is { IsEnabled: true, NeedsNoPassword: true };

    /// <summary>Chooses between the rights before and after the edit of one part.</summary>
    private static AclRights Choose(string user, Verdict verdict, AclRights present, AclRights? edited)
    {
        if (verdict == Verdict.None || edited is null)
            return present;

        // A line or a Secret that is lost must not open the data.
        bool dropsPassword = edited.NeedsNoPassword && !present.NeedsNoPassword;
        if (user == AclUser.DefaultName && (dropsPassword || (IsOpen(edited) && !IsOpen(present))))
            return present;

        bool widens = dropsPassword || edited.MayExceed(present) || edited.Passwords.Except(present.Passwords).Any();
        return verdict == Verdict.Return && widens ? present : edited;
    }

    /// <summary>With several shard groups, only the one that orders the changes of users decides.</summary>
    private string[] AgreedUsers() => context.State.SharedItemObserver is { AcceptsChanges: false }
        ? [] : [.. Changed.Where(key => FindAgreed(key.User, key.Part) is not null).Select(key => key.User).Distinct()];

    private bool IsAwaited(string user, LinePart part)
    {
        bool appliesAtOnce = part is LinePart.Passwords or LinePart.RequirePass && _users.InheritsPasswords(user);
        return !appliesAtOnce && _users.Lines.Find(announcement.Node, user, part) is { } own
            && !AreSame(part, own.Now, own.Before) && FindAgreed(user, part) is null;
    }

    /// <summary>Each member's history of a part, if all have the same value now; otherwise null.</summary>
    private List<LineHistory>? FindAgreed(string user, LinePart part)
    {
        int[] members = _users.Announced.Members;
        List<LineHistory> all = [.. members.Select(node => _users.Lines.Find(node, user, part)).OfType<LineHistory>()];
        return all.Count == members.Length && all.TrueForAll(one => AreSame(part, one.Now, all[0].Now)) ? all : null;
    }

    private bool AreSame(LinePart part, string first, string second) => UserLine.AreSame(_parser, part, first, second);

    private Verdict Judge(string user, LinePart part)
    {
        List<LineHistory> edited = FindAgreed(user, part)?.FindAll(one => !AreSame(part, one.Now, one.Before)) ?? [];
        if (edited.Count < context.State.Majority)
            return Verdict.None;

        int newlyWritten = edited.Count(one => !AreSame(part, one.Now, one.Authored));
        return newlyWritten < context.State.Majority ? Verdict.Return : Verdict.Edit;
    }

    private void ApplyTo(string user)
    {
        _users.TryFind(user, out AclRights? present);
        AclRights? edited = (present, announcement.Lines.ContainsKey(user)) switch
        {
            (null, true) => Recreate(user),
            (not null, true) => Edit(user, present),
            _ => IsRemoved(user) ? null : present,
        };
        foreach (LinePart part in UserLine.Parts.Where(part => FindAgreed(user, part) is not null))
            _users.Lines.Settle(user, part);

        if (edited == present)
            return;

        _users.ApplyEdit(user, edited);
        context.State.SharedItemObserver?.OnItemChanged(SharedItemKind.User, user);
    }

    /// <summary>A user that a command has created, or has changed since its line was removed, stays.</summary>
    private bool IsRemoved(string user) => !_users.HidesNoLocalUser(user)
        && UserLine.Parts.All(part => part == LinePart.RequirePass || Judge(user, part) != Verdict.None);

    /// <summary>A deleted user returns only with a new line or new passwords, as the old ones are revoked.</summary>
    private AclRights? Recreate(string user)
    {
        bool isAgreed = UserLine.Parts.All(part => FindAgreed(user, part) is not null);
        if (!isAgreed || Judge(user, LinePart.Passwords) != Verdict.Edit)
            return null;

        UserLine line = announcement.LineOf(user);
        return UserLine.TryParsePermissions(_parser, line.Permissions)
            ?.WithCredentials(line.Hashes, line.NeedsNoPassword).WithSwitch(line.IsEnabled);
    }

    private AclRights Edit(string user, AclRights present)
    {
        UserLine line = announcement.LineOf(user);
        AclRights rights = present;

        // While a user inherits, each node demands its own passwords, and MemberPasswords updates the stored ones.
        bool hasPasswords = line.Hashes.Length > 0 || line.RequirePass != UserLine.Absent;
        if (!hasPasswords || !_users.InheritsPasswords(user))
        {
            rights = Choose(user, Judge(user, LinePart.RequirePass), rights, WithRequirePass(user, line, rights));
            rights = Choose(user, Judge(user, LinePart.Passwords), rights, WithPasswords(user, line, rights));
        }

        rights = Choose(user, Judge(user, LinePart.Switch), rights, rights.WithSwitch(line.IsEnabled));
        return Choose(user, Judge(user, LinePart.Permissions), rights, WithPermissions(line, rights));
    }

    private AclRights? WithRequirePass(string user, UserLine line, AclRights rights)
    {
        if (line.RequirePass == UserLine.Absent)
            return null;

        // As for a local user, the passwords of the line override requirepass. Those that CONFIG REWRITE has copied
        // there do so only if they include it.
        bool isRewritten = _users.Announced.Members
            .Any(node => _users.Lines.Find(node, user, LinePart.Passwords) is { } one && one.Before != one.Authored);
        bool isAccepted = rights.Passwords.Contains(line.RequirePass);
        if (!line.NeedsNoPassword && (!isRewritten || (isAccepted && line.Hashes.Contains(line.RequirePass))))
            return null;

        // A command has added this password for the nodes, and those of other groups may still use the former one.
        bool servesOtherGroups =
            announcement.LogsInWithRequirePass && context.State.SharedItemObserver is { HasOtherGroups: true };
        return isAccepted && servesOtherGroups ? null : rights.WithPasswords([line.RequirePass]);
    }

    private AclRights? WithPasswords(string user, UserLine line, AclRights rights)
    {
        if (!line.NeedsNoPassword || line.RequirePass == UserLine.Absent)
            return rights.WithCredentials(line.Hashes, line.NeedsNoPassword);

        return FindAgreed(user, LinePart.RequirePass) is null ? null : rights.WithPasswords([line.RequirePass]);
    }

    private AclRights? WithPermissions(UserLine line, AclRights rights) =>
        UserLine.TryParsePermissions(_parser, line.Permissions) is { } parsed && !parsed.HasPermissionsOf(rights)
            ? parsed.WithCredentials(rights.Passwords, rights.NeedsNoPassword).WithSwitch(rights.IsEnabled) : null;
}
