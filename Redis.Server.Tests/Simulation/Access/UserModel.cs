using System.Collections.Immutable;

namespace Redis.Server.Tests.Simulation;

/// <summary>A user of the <see cref="UserModel"/>.</summary>
/// <param name="Passwords">None stands for nopass.</param>
/// <param name="Grants">The rules of <see cref="UserModel.Grants"/> that it has.</param>
/// <param name="IsOn">Whether it may log in.</param>
internal sealed record ModelUser(ImmutableList<string> Passwords, ImmutableList<string> Grants, bool IsOn = true)
{
    /// <summary>Whether a command has changed the user, so that it no longer needs its line.</summary>
    public bool IsStored { get; init; }

    /// <summary>Whether a command has set its passwords, so that those of its line do not count.</summary>
    public bool HasOwnPasswords { get; init; }

    public string PasswordRules => Passwords.IsEmpty ? "nopass" : $"resetpass >{string.Join(" >", Passwords)}";

    public string PermissionRules =>
        $"resetkeys resetchannels -@all +raft.peer +multi +exec +eval +subscribe {string.Join(' ', Grants)}";

    public string Rules => $"{(IsOn ? "on" : "off")} {PasswordRules} {PermissionRules}";

    public bool Accepts(string password) => IsOn && (Passwords.IsEmpty || Passwords.Contains(password));
}

/// <summary>
/// Every version of the users. One change runs at a time, so a request may see any version from the one that was
/// acknowledged when it was sent to the newest one. The model shares no code with the server's ACL.
/// </summary>
internal sealed class UserModel
{
    public static readonly ImmutableList<string> Grants = ["+scard", "+sadd", "~a", "~b", "&a", "&b"];

    /// <summary>The users in every node's first configuration.</summary>
    public static readonly ImmutableSortedDictionary<string, ModelUser> Configured =
        ImmutableSortedDictionary.Create<string, ModelUser>(StringComparer.Ordinal)
            .Add("default", new([], Grants)).Add("ann", new(["p0"], Grants)).Add("cat", new(["p0"], Grants));

    private readonly List<ImmutableSortedDictionary<string, ModelUser>> _versions = [Configured];

    /// <summary>The users in the files now.</summary>
    public ImmutableSortedDictionary<string, ModelUser> Lines { get; set; } = Configured;

    public int Acknowledged { get; private set; }

    public int Newest => _versions.Count - 1;

    public ImmutableSortedDictionary<string, ModelUser> Users => _versions[^1];

    /// <summary>Adds a version, which is acknowledged when <paramref name="change"/> returns.</summary>
    public void Change(ImmutableSortedDictionary<string, ModelUser> users, Action change)
    {
        _versions.Add(users);
        change();
        Acknowledged = Newest;
    }

    /// <summary>A user in a range of versions; null where it does not exist.</summary>
    public IEnumerable<ModelUser?> History(string name, int first, int? last = null) =>
        _versions[first..((last ?? Newest) + 1)].Select(users => users.GetValueOrDefault(name));

    /// <summary>The users after a restore, by the rules of restore.md.</summary>
    /// <param name="backup">The users at the time of the backup.</param>
    public ImmutableSortedDictionary<string, ModelUser> Restored(ImmutableSortedDictionary<string, ModelUser> backup)
    {
        ImmutableSortedDictionary<string, ModelUser> users = backup;
        foreach ((string name, ModelUser saved) in backup.Where(user => !user.Value.HasOwnPasswords))
        {
            ModelUser? present = Users.GetValueOrDefault(name), line = Lines.GetValueOrDefault(name);
            bool keeps = present is not { IsStored: false } and not { Passwords.IsEmpty: true };
            bool keepsLockedDefault = present is { IsOn: false };
            ModelUser? next = saved switch
            {
                { IsStored: false } => (keeps || keepsLockedDefault) && line is not null ? present : line,
                _ when keeps && present is not null =>
                    saved with { Passwords = present.Passwords, HasOwnPasswords = present.HasOwnPasswords },
                _ when keeps && line is not null => null,
                _ => saved with { Passwords = (line ?? saved).Passwords },
            };
            users = next is null ? users.Remove(name) : users.SetItem(name, next);
        }

        return users;
    }

    public bool WasEverDeleted(string name) => History(name, 0).SkipWhile(user => user is null).Contains(null);
}
