using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// The versions of a group's shared state: the reply to RAFT.SHARDGROUP KNOWN. Another group compares them with its own
/// to find what it must send, which works even after messages were lost or files were restored.
/// </summary>
/// <param name="Group">The id of the group.</param>
internal sealed record GroupDigest(string Group)
{
    /// <summary>Maps the old id of each restored or recovered group to its current id.</summary>
    public IReadOnlyDictionary<string, string> Successors { get; init; } = new Dictionary<string, string>();

    /// <summary>The version of each known group's node list. Empty if the group has refused to send a digest.</summary>
    public Dictionary<string, EntryId> Nodes { get; } = [];

    /// <summary>The version of each slot.</summary>
    public long[] Slots { get; } = new long[KeySlot.Count];

    /// <summary>The timestamp of each user's, library's and script's last change, if the group gossips.</summary>
    public Dictionary<string, long> Stamps { get; } = [];

    /// <summary>
    /// How far the group is in the history of changes to users, functions and scripts. Null if it runs release 0.2.0,
    /// or has refused to send a digest.
    /// </summary>
    public MetadataPosition? Position { get; init; }

    /// <summary>Whether the group orders changes by timestamps, as release 0.2.0 does.</summary>
    public bool IsGossiping { get; init; } = true;

    /// <summary>Whether the group was restored from a snapshot, and has yet to catch up with the others.</summary>
    public bool IsRestored { get; init; }

    /// <summary>Whether the group has slots other than those that it is still importing.</summary>
    public bool ServesSlots { get; init; }

    /// <summary>The groups that serve or import slots according to this group's slot table.</summary>
    public IReadOnlyList<string> GroupsWithSlots { get; init; } = [];

    /// <summary>Serializes this group's digest. Without the position, it has the format of release 0.2.0.</summary>
    public static ShardWriter Write(ShardState state, ShardTable table, bool hasPosition)
    {
        Dictionary<string, long> stamps = state.Coordination.IsGossiping ? state.SharedItems.Stamps : [];
        ShardWriter writer = new ShardWriter().Text(table.Own.Id).Successors(table.Successors);
        writer.List(table.Groups, group => writer.Text(group.Id).Entry(group.Version))
            .Versions(table).NamedNumbers(stamps);
        if (!hasPosition)
            return writer;

        IEnumerable<string> withSlots = table.Groups.Where(group => group.Ranges.Count > 0).Select(group => group.Id);
        return writer.Position(state.Coordination.Position)
            .Flag(state.Coordination.IsGossiping)
            .Flag(state.IsRestored)
            .Flag(table.Own.ServesSlots)
            .Text(string.Join(' ', withSlots));
    }

    /// <exception cref="IOException">The text is malformed.</exception>
    public static GroupDigest Read(string text) => ShardReader.FromBase64(text, (ref ShardReader reader) =>
    {
        GroupDigest digest = new(reader.Text()) { Successors = reader.Successors() };
        for (int left = reader.Count(); left > 0; left--)
            digest.Nodes[reader.Text()] = reader.Entry();

        reader.Versions(digest.Slots);
        for (int left = reader.Count(); left > 0; left--)
            digest.Stamps[reader.Text()] = reader.Number();

        // The digest of release 0.2.0 ends here.
        if (reader.IsAtEnd)
            return digest;

        return digest with
        {
            Position = reader.Position(),
            IsGossiping = reader.Flag(),
            IsRestored = reader.Flag(),
            ServesSlots = reader.Flag(),
            GroupsWithSlots = reader.Text().Split(' '),
        };
    });

    /// <summary>
    /// Records that the group has acknowledged a slot table. The result replaces this digest, whose versions are
    /// updated in place and shared with it.
    /// </summary>
    public GroupDigest Acknowledge(ShardTable table)
    {
        for (int slot = 0; slot < KeySlot.Count; slot++)
            Slots[slot] = Math.Max(Slots[slot], table.VersionOf(slot));

        foreach (ShardGroup group in table.Groups)
            Nodes[group.Id] = group.Version;

        return this with { Successors = table.Successors };
    }

    /// <summary>
    /// Whether this group replaces group <paramref name="id"/>. A group gets a new id each time it is restored.
    /// Successive replacements may never have heard of each other, so <paramref name="known"/> supplies the other
    /// successors.
    /// </summary>
    public bool IsSuccessorOf(string id, IReadOnlyDictionary<string, string> known)
    {
        if (id == Group)
            return false;

        IEnumerable<string> formerIds = Successors.Where(pair => pair.Value == Group).Select(pair => pair.Key);
        return formerIds.Any(former => former == id || known.GetValueOrDefault(former) == id);
    }
}
