using System.Collections.Immutable;
using System.Globalization;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Acl;

/// <summary>
/// What each member's configuration says about the replicated users, as the member has announced it through the log.
/// A user that inherits its passwords also stores some, for the nodes that configure none. Without the announcements,
/// those would outlast a rotation in the files, and apply again when a line is removed. From
/// <see cref="GroupVersion.StoredUsers"/> on, they list no users. Apply thread only.
/// </summary>
/// <remarks>
/// An announcement is text. Its first line has the hash with which the member logs in to others as the default user,
/// or is empty. Each further line has the name of a configured user, followed by its hashes if it inherits them.
/// </remarks>
internal sealed class MemberPasswords
{
    /// <summary>Stands in place of the hashes if a command has removed the password at that member.</summary>
    public const string NoPassword = "nopass";

    private const string Field = "raft-users-configured";

    /// <summary>The announcements by node id. An empty one is left out.</summary>
    public ImmutableSortedDictionary<int, string> ByNode { get; private set; } =
        ImmutableSortedDictionary<int, string>.Empty;

    /// <summary>The node ids of the applied Raft configuration, including learners.</summary>
    public int[] Members { get; set; } = [];

    /// <summary>The hashes that the default user must accept, or the nodes could not log in to each other.</summary>
    public IEnumerable<string> PeerPasswords =>
        ByNode.Values.Select(text => text[..text.IndexOf('\n')]).Where(hash => hash.Length > 0);

    public static string Format(string peerPassword, IEnumerable<(string Name, IReadOnlyList<string> Hashes)> users)
    {
        string lines = string.Concat(users.Select(user => $"{string.Join(' ', user.Hashes.Prepend(user.Name))}\n"));
        return peerPassword.Length + lines.Length == 0 ? "" : $"{peerPassword}\n{lines}";
    }

    /// <summary>The part of an entry that follows its kind.</summary>
    public static byte[] Encode(int node, string announcement) =>
        new ByteBuilder().Put(node).PutRaw(AclText.Bytes(announcement)).ToArray();

    /// <summary>
    /// The rights to store. A password is dropped once no member demands it, and added once all do. A member that
    /// configures none demands the stored ones, and so does one that has not announced its own yet.
    /// </summary>
    public static AclRights Settle(string name, AclRights stored, IReadOnlyList<Dictionary<string, string[]>> members)
    {
        string[][] demanded = [.. members.Select(users => users.GetValueOrDefault(name, []))];
        if (demanded.Length == 0 || demanded.Any(hashes => hashes.Length == 0))
            return stored;
        if (demanded.Any(hashes => hashes is [NoPassword]))
            return demanded.All(hashes => hashes is [NoPassword]) ? stored.WithCredentials([], isOpen: true) : stored;

        IEnumerable<string> kept = stored.Passwords.Where(hash => demanded.Any(hashes => hashes.Contains(hash)));
        IEnumerable<string> common = demanded[0].Where(hash => demanded.All(hashes => hashes.Contains(hash)));
        return stored.WithCredentials([.. kept.Union(common)], isOpen: false);
    }

    /// <summary>For each member, the hashes of each user that it configures.</summary>
    public List<Dictionary<string, string[]>> Parse() => [.. Members.Select(UsersOf)];

    public void Apply(ReadOnlySpan<byte> encoded)
    {
        int node = new ByteReader(encoded, 0).Int();
        string announcement = AclText.Decode(encoded[sizeof(int)..]);
        ByNode = announcement.Length > 0 ? ByNode.SetItem(node, announcement) : ByNode.Remove(node);
    }

    public void Clear() => ByNode = ByNode.Clear();

    public void ForgetFormerMembers() => ByNode = ByNode.RemoveRange(ByNode.Keys.Except(Members));

    public void Save(RdbExtras extras)
    {
        if (!ByNode.IsEmpty)
            extras.Add(Field, AclText.Bytes(string.Concat(ByNode.Select(pair => $"{pair.Key}\n{pair.Value}\0"))));
    }

    public void Restore(RdbExtras extras)
    {
        ImmutableSortedDictionary<int, string>.Builder records = ByNode.Clear().ToBuilder();
        foreach (string record in AclText.Decode(extras.Find(Field) ?? []).Split('\0').SkipLast(1))
        {
            if (record.Split('\n', 2) is not [var node, [.., '\n'] announcement])
                throw new FormatException($"{Field} has an unknown format");

            records[int.Parse(node, CultureInfo.InvariantCulture)] = announcement;
        }

        ByNode = records.ToImmutable();
    }

    private Dictionary<string, string[]> UsersOf(int member) =>
        ByNode.GetValueOrDefault(member, "").Split('\n').Skip(1).SkipLast(1)
            .Select(line => line.Split(' ')).ToDictionary(words => words[0], words => words[1..]);
}
