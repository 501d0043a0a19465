using System.Globalization;
using System.Text;
using Redis.Server.Data;

namespace Redis.Server.Security;

/// <summary>
/// The users that ACL SETUSER and DELUSER have made through the log: part of the replicated state, in every snapshot,
/// and equal on all nodes. A user that nodes have in their configuration and that was deleted stays here as deleted.
/// </summary>
/// <param name="table">What their rights are about.</param>
/// <param name="changed">Hears of each user that changed, on the application's turn.</param>
internal sealed class SharedUsers(CommandTable table, Action<string> changed) : ISnapshotPart
{
    private const string Field = "raft-users";
    private const string RevisionField = "raft-users-revision";
    private const string LockedAtField = "raft-users-locked-at";

    private readonly SortedDictionary<string, SharedUser> _users = new(StringComparer.Ordinal);
    private long _revision;

    // The cluster time at which the default user began to need a login; 0 while it needs none.
    private long _lockedAt;

    public bool IsContent => true;

    /// <summary>The time of the entry that is being applied.</summary>
    public Func<long> EntryTime { get; set; } = static () => 0;

    /// <summary>
    /// Counts changes since the group reached <see cref="GroupVersion.OrderedRights"/>. It rises after the new rights
    /// are visible, so whoever reads it first and rights afterwards never sees older rights. Any thread.
    /// </summary>
    public long Revision
    {
        get => Volatile.Read(ref _revision);
        set => Volatile.Write(ref _revision, value);
    }

    /// <summary>
    /// Whether a connection that was let in without a password at this time of the leader's clock came too late: its
    /// node had not applied the change that asks for one. Earlier connections stay logged in, as in Redis. Any thread.
    /// </summary>
    public bool LocksOut(long admittedAt) => Volatile.Read(ref _lockedAt) is > 0 and long at && admittedAt > at;

    /// <summary>The group reaches <see cref="GroupVersion.OrderedRights"/>: all members start from zero.</summary>
    public void BeginCounting()
    {
        Volatile.Write(ref _lockedAt, 0);
        Revision = 0;
    }

    /// <summary>Whether the cluster knows the user: then its rights, or null if it was deleted.</summary>
    public bool TryFind(string name, out AclRights? rights)
    {
        lock (_users)
        {
            bool found = _users.TryGetValue(name, out SharedUser? user);
            rights = user?.Rights;
            return found;
        }
    }

    /// <summary>All that the cluster says something of, deleted ones included.</summary>
    public IReadOnlyList<string> Names
    {
        get
        {
            lock (_users)
                return [.. _users.Keys];
        }
    }

    /// <summary>
    /// A user's rules for other groups, which may run an older release; null: it is none, or deleted.
    /// </summary>
    public string? RulesOf(string name) => TryFind(name, out AclRights? rights) && rights is not null
        ? AclText.PortableRules(rights) : null;

    /// <summary>Makes a user what another group says of it; null: it was deleted there.</summary>
    public void Adopt(string name, string? rules)
    {
        // nodes may have such a user in their configuration, here or there
        if (rules is null)
            Delete(name, isOwn: true);
        else
            Set(name, new AclRules(table, newSeeAllChannels: false).Parse(rules), wasOwn: true);
    }

    /// <param name="name">Whose rights.</param>
    /// <param name="rights">From now on.</param>
    /// <param name="wasOwn">It was made from a user of a node's own, which it hides from now on.</param>
    public void Set(string name, AclRights rights, bool wasOwn)
    {
        lock (_users)
        {
            _users[name] = new SharedUser(rights,
                wasOwn || (_users.TryGetValue(name, out SharedUser? known) && known.HidesOwn));
        }

        changed(name);
        CountChange();
    }

    /// <summary>Deletes a user; false when there is none.</summary>
    /// <param name="name">Which.</param>
    /// <param name="isOwn">Nodes have it in their configuration.</param>
    public bool Delete(string name, bool isOwn)
    {
        lock (_users)
        {
            bool known = _users.TryGetValue(name, out SharedUser? user);
            if (known ? user!.Rights is null : !isOwn)
                return false;

            if (isOwn || user!.HidesOwn)
                _users[name] = new SharedUser(null, true);
            else
                _users.Remove(name);
        }

        changed(name);
        CountChange();
        return true;
    }

    /// <summary>
    /// A line a user: its name, a mark (+ there, = there and hiding a node's own, - deleted), its rules.
    /// </summary>
    public void Save(RdbExtras extras)
    {
        StringBuilder text = new();
        lock (_users)
        {
            foreach ((string name, SharedUser user) in _users)
            {
                char mark = user.Rights is null ? '-' : user.HidesOwn ? '=' : '+';
                text.Append(name).Append(' ').Append(mark).Append(' ');
                text.Append(user.Rights is { } rights ? AclText.Rules(rights) : "").Append('\n');
            }
        }

        if (text.Length > 0)
            extras.Add(Field, AclText.Bytes(text.ToString()));

        if (Revision > 0)
            extras.Add(RevisionField, AclText.Bytes(Revision.ToString(CultureInfo.InvariantCulture)));

        if (_lockedAt > 0)
            extras.Add(LockedAtField, AclText.Bytes(_lockedAt.ToString(CultureInfo.InvariantCulture)));
    }

    public void Restore(RdbExtras extras)
    {
        Replace(extras);
        Volatile.Write(ref _lockedAt, Number(LockedAtField));
        Revision = Number(RevisionField);

        long Number(string name) => extras.Find(name) is { } text ? long.Parse(text, CultureInfo.InvariantCulture) : 0;
    }

    public void RestoreBackup(RdbExtras extras)
    {
        Replace(extras);
        CountChange();
    }

    private void CountChange()
    {
        bool isLocked = TryFind(UserDirectory.DefaultName, out AclRights? rights)
            && rights is { NeedsNoPassword: false } or { IsEnabled: false };
        Volatile.Write(ref _lockedAt, !isLocked ? 0 : _lockedAt > 0 ? _lockedAt : EntryTime());
        Revision++;
    }

    private void Replace(RdbExtras extras)
    {
        AclRules rules = new(table, newSeeAllChannels: false);
        HashSet<string> names;
        lock (_users)
        {
            names = [.. _users.Keys];
            _users.Clear();
            foreach (string line in AclText.Of(extras.Find(Field) ?? [])
                .Split('\n', StringSplitOptions.RemoveEmptyEntries))
            {
                string[] parts = line.Split(' ', 3);
                _users[parts[0]] = new SharedUser(parts[1] == "-" ? null : rules.Parse(parts[2]), parts[1] != "+");
                names.Add(parts[0]);
            }
        }

        foreach (string name in names)
            changed(name);
    }

    /// <param name="Rights">Null: deleted.</param>
    /// <param name="HidesOwn">Nodes may have a user of that name in their configuration.</param>
    private sealed record SharedUser(AclRights? Rights, bool HidesOwn);
}
