using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// What a group knows: not the things, but which version of them. Who compares it with his own finds out what is missing
/// there, whatever was lost on the way, restored from a backup or put back to an older copy. The reply to RAFT.SHARDGROUP
/// KNOWN.
/// </summary>
/// <param name="Group">Whose it is.</param>
/// <param name="Successors">See <see cref="ShardTable.Successors"/>.</param>
/// <param name="Nodes">By group the version of its nodes.</param>
/// <param name="Slots">The version of each slot.</param>
/// <param name="Items">The time of the last change of each user, library and script.</param>
internal sealed record GroupDigest(string Group, IReadOnlyDictionary<string, string> Successors,
    Dictionary<string, EntryId> Nodes, long[] Slots, Dictionary<string, long> Items)
{
    /// <summary>That of a group of which nothing is known.</summary>
    public static GroupDigest None(string group) => new(group, new Dictionary<string, string>(), [], new long[KeySlot.Count], []);

    /// <summary>As text, because it travels in a reply.</summary>
    public static string Write(ShardTable table, SharedItems common)
    {
        ShardWriter writer = new ShardWriter().Text(table.Own.Id).Successors(table.Successors).Count(table.Groups.Count);
        foreach (ShardGroup group in table.Groups)
            writer.Text(group.Id).Entry(group.Version);

        writer.Versions(table);
        IReadOnlyCollection<(string Key, long Time)> items = common.Times;
        writer.Count(items.Count);
        foreach ((string key, long time) in items)
            writer.Text(key).Number(time);

        return Convert.ToBase64String(writer.ToArray());
    }

    /// <exception cref="IOException">It is none.</exception>
    public static GroupDigest Read(string text)
    {
        try
        {
            ShardReader reader = new(Convert.FromBase64String(text));
            GroupDigest read = None(reader.Text()) with { Successors = reader.Successors() };
            for (int left = reader.Count(); left > 0; left--)
                read.Nodes[reader.Text()] = reader.Entry();

            reader.Versions(read.Slots);
            for (int left = reader.Count(); left > 0; left--)
                read.Items[reader.Text()] = reader.Number();

            return read;
        }
        catch (Exception exception) when (exception is FormatException or ArgumentException)
        {
            throw new IOException($"not what a shard group knows: {text}", exception);
        }
    }

    /// <summary>They were told all of it.</summary>
    public GroupDigest With(ShardTable table)
    {
        for (int slot = 0; slot < KeySlot.Count; slot++)
            Slots[slot] = Math.Max(Slots[slot], table.VersionOf(slot));

        foreach (ShardGroup group in table.Groups)
            Nodes[group.Id] = group.Version;

        return this with { Successors = table.Successors };
    }
}
