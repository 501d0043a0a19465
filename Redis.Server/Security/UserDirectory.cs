using Redis.Server.Configuration;
using Redis.Server.Data;

namespace Redis.Server.Security;

/// <summary>
/// The users of this node. Without an aclfile they are the cluster's (<see cref="SharedUsers"/>, part of the replicated
/// state), and beneath them this node's own: the default user, and those of its configuration. With an aclfile all are
/// the node's own. Changed by the application and at start; read by any thread.
/// </summary>
internal sealed class UserDirectory
{
    public const string DefaultName = "default";

    /// <summary>The rights of the default user without further configuration.</summary>
    public static readonly IReadOnlyList<string> DefaultRules = ["on", "nopass", "~*", "&*", "+@all"];

    private readonly Lock _lock = new();
    private readonly SecuritySection _options;
    private readonly SortedDictionary<string, AclRights> _own = new(StringComparer.Ordinal);
    private readonly SortedDictionary<string, AclUser> _users = new(StringComparer.Ordinal);

    public UserDirectory(CommandTable table, SecuritySection options)
    {
        Table = table;
        _options = options;
        Shared = new SharedUsers(table, Refresh);
        AclRights rights = Rules.NewUser();
        _ = Rules.Apply(rights, DefaultRules, out rights);
        _own[DefaultName] = rights;
        Default = _users[DefaultName] = new AclUser(DefaultName, rights);
    }

    /// <summary>All commands under their own names.</summary>
    public CommandTable Table { get; }

    /// <summary>The users that entries of the log have made.</summary>
    public SharedUsers Shared { get; }

    /// <summary>The user of a connection before it logs in. Never deleted.</summary>
    public AclUser Default { get; }

    /// <summary>The login of such a connection.</summary>
    public ClientLogin Anonymous => new(Default, "", Table);

    /// <summary>ACL rules with the present acl-pubsub-default.</summary>
    public AclRules Rules => new(Table, _options.NewUsersSeeAllChannels);

    public bool NewUsersSeeAllChannels => _options.NewUsersSeeAllChannels;

    /// <summary>Whether users are in this node's aclfile instead of the log.</summary>
    public bool UsesFile => _options.AclFile.Length > 0;

    /// <summary>Whether connections need no password.</summary>
    public bool LetsAnyoneIn => Default.Rights is { NeedsNoPassword: true, IsEnabled: true };

    /// <summary>A user was deleted: its connections must end.</summary>
    public event Action<AclUser>? Deleted;

    /// <summary>A user's rights have changed; gives the earlier ones.</summary>
    public event Action<AclUser, AclRights>? Changed;

    /// <summary>All users in the order of their names' bytes.</summary>
    public IReadOnlyList<AclUser> All
    {
        get
        {
            lock (_lock)
                return [.. _users.Values];
        }
    }

    /// <summary>The node's own users, which its configuration file names.</summary>
    public IReadOnlyList<(string Name, AclRights Rights)> Own
    {
        get
        {
            lock (_lock)
                return [.. _own.Select(pair => (pair.Key, pair.Value))];
        }
    }

    public AclUser? Find(string name)
    {
        lock (_lock)
            return _users.GetValueOrDefault(name);
    }

    public AclUser? Find(ReadOnlySpan<byte> name) => Find(AclText.Of(name));

    /// <summary>One of the node's own users, even if a user of the cluster hides it.</summary>
    public AclRights? FindOwn(string name)
    {
        lock (_lock)
            return _own.GetValueOrDefault(name);
    }

    /// <summary>The user, if it exists and is enabled and the password is right.</summary>
    public AclUser? Authenticate(ReadOnlySpan<byte> name, ReadOnlySpan<byte> password) =>
        Find(name) is { Rights: { IsEnabled: true } rights } user
            && (rights.NeedsNoPassword || AclPassword.Matches(rights, password)) ? user : null;

    /// <summary>Whether CONFIG GET shows passwords to a user: only if it may also change them.</summary>
    public bool MaySetOptions(AclUser user) =>
        Table.FindSubcommand(Table.Find("config"u8)!, "set"u8) is { } set
            && user.Rights.Selectors.Exists(selector => selector.Commands.Has(set));

    /// <summary>Gives one of the node's own users these rights; creates it if necessary.</summary>
    public void SetOwn(string name, AclRights rights)
    {
        lock (_lock)
            _own[name] = rights;

        Refresh(name);
    }

    /// <summary>Deletes one of the node's own users.</summary>
    public bool DeleteOwn(string name)
    {
        bool existed;
        lock (_lock)
            existed = name != DefaultName && _own.Remove(name);

        Refresh(name);
        return existed;
    }

    /// <summary>ACL LOAD: replaces the node's own users. Who is still there stays connected.</summary>
    public void ReplaceOwn(IReadOnlyDictionary<string, AclRights> users)
    {
        foreach ((string name, _) in Own.Where(own => !users.ContainsKey(own.Name)))
            DeleteOwn(name);

        foreach ((string name, AclRights rights) in users)
            SetOwn(name, rights);
    }

    /// <summary>requirepass: the default user's only password; empty: it needs none.</summary>
    public void SetDefaultPassword(string password)
    {
        string[] rules = password.Length > 0 ? ["resetpass", ">" + AclText.OfOption(password)] : ["nopass"];
        AclRights before;
        lock (_lock)
            before = _own[DefaultName];

        _ = Rules.Apply(before, rules, out AclRights rights);
        SetOwn(DefaultName, rights);
    }

    /// <summary>Sets a user's rights to those of the cluster, or else of this node.</summary>
    private void Refresh(string name)
    {
        AclUser? deleted = null;
        AclUser? changed = null;
        AclRights? before = null;
        lock (_lock)
        {
            AclRights? rights = !UsesFile && Shared.TryFind(name, out AclRights? shared)
                ? shared : _own.GetValueOrDefault(name);
            AclUser? user = _users.GetValueOrDefault(name);
            if (rights is null)
            {
                deleted = user;
                user?.IsDeleted = true;
                _users.Remove(name);
            }
            else if (user is null)
            {
                _users.Add(name, new AclUser(name, rights));
            }
            else if (user.Rights != rights)
            {
                (changed, before) = (user, user.Rights);
                user.Rights = rights;
            }
        }

        if (deleted is not null)
            Deleted?.Invoke(deleted);

        if (changed is not null)
            Changed?.Invoke(changed, before!);
    }
}
