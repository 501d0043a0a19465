using System.Globalization;
using System.Numerics;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Parses the groups in RAFT.SHARDGROUP ADD and REPLACE. A group is its id, the numbers of ranges and nodes, each range
/// (first slot, last slot, role, migration session key), and each node (id, address).
/// </summary>
/// <param name="words">The request's arguments.</param>
/// <param name="position">The index of the first group.</param>
/// <param name="numberedFrom">The index that error messages call argv[0], as RedisRaft does.</param>
internal sealed class ShardGroupParser(IReadOnlyList<string> words, int position, int numberedFrom)
{
    // How many arguments a group's header, a range and a node take.
    private const int HeaderLength = 3;
    private const int RangeLength = 4;
    private const int NodeLength = 2;

    public bool IsAtEnd => position == words.Count;

    public static bool TryParseDigits<T>(string text, out T number) where T : struct, INumberBase<T> =>
        T.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out number);

    /// <summary>Returns the next group, or null and an error reply.</summary>
    public ShardGroup? Read(out string error)
    {
        int idAt = position;
        List<SlotRange> ranges = [];
        List<ShardNode> nodes = [];
        string? firstError = ReadHeader(out int rangeCount, out int nodeCount)
            ?? ReadRanges(rangeCount, ranges)
            ?? ReadNodes(nodeCount, nodes);
        error = firstError ?? "";
        return firstError is null ? new ShardGroup(words[idAt], ranges, nodes) : null;
    }

    // Each of these three steps returns an error reply, or null.
    private string? ReadHeader(out int rangeCount, out int nodeCount)
    {
        rangeCount = 0;
        nodeCount = 0;
        if (words.Count - position < HeaderLength)
            return ShardGroupCommand.WrongArity;
        if (words[position].Length != ShardGroup.IdLength)
            return $"ERR shard group id must be 32 characters ({ArgumentLabel(position)})";
        if (!ConfigTokenizer.IsSingleWord(words[position]))
            return $"ERR shard group id must have no spaces or control characters ({ArgumentLabel(position)})";
        if (!TryParseDigits(words[position + 1], out rangeCount))
            return $"ERR failed to parse number of slots ({ArgumentLabel(position + 1)})";
        if (!TryParseDigits(words[position + 2], out nodeCount))
            return $"ERR failed to parse number of nodes ({ArgumentLabel(position + 2)})";

        position += HeaderLength;
        long neededWords = ((long)rangeCount * RangeLength) + ((long)nodeCount * NodeLength);
        return neededWords > words.Count - position ? ShardGroupCommand.WrongArity : null;
    }

    private string? ReadRanges(int count, List<SlotRange> ranges)
    {
        for (int i = 0; i < count; i++)
        {
            int lastWord = position + RangeLength - 1;
            if (!TryParseRange(out SlotRange range))
                return $"ERR failed to parse slot range ({ArgumentLabel(position)}:{ArgumentLabel(lastWord)})";

            ranges.Add(range);
            position += RangeLength;
        }

        return null;
    }

    private string? ReadNodes(int count, List<ShardNode> nodes)
    {
        for (int i = 0; i < count; i++)
        {
            string id = words[position];
            string address = words[position + 1];
            if (id.Length != ShardGroup.NodeIdLength)
                return $"ERR node id must be 40 characters ({ArgumentLabel(position)})";
            if (!ConfigTokenizer.IsSingleWord(id))
                return $"ERR node id must have no spaces or control characters ({ArgumentLabel(position)})";
            if (!HostPort.TryParse(address, out _, out _))
                return $"ERR failed to parse node address ({ArgumentLabel(position + 1)})";

            nodes.Add(new ShardNode(id, address));
            position += NodeLength;
        }

        return null;
    }

    private bool TryParseRange(out SlotRange range)
    {
        bool isRange = TryParseDigits(words[position], out int first);
        isRange &= TryParseDigits(words[position + 1], out int last);
        isRange &= TryParseDigits(words[position + 2], out int role);
        isRange &= TryParseDigits(words[position + 3], out long session);

        // An unknown role becomes 0, which makes the range invalid.
        range = new SlotRange(first, last, (SlotRole)(role <= (int)SlotRole.Migrating ? role : 0), session);
        return isRange && range.IsValid;
    }

    private string ArgumentLabel(int word) => $"argv[{word - numberedFrom}]";
}
