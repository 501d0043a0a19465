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
        bool hasHeader = words.Count - position >= HeaderLength;
        string id = hasHeader ? words[position] : "";
        int ranges = 0;
        int nodes = 0;
        if (!hasHeader)
            error = ShardGroupCommand.WrongArity;
        else if (id.Length != ShardGroup.IdLength)
            error = $"ERR shard group id must be 32 characters ({ArgumentLabel(position)})";
        else if (!ConfigTokenizer.IsSingleWord(id))
            error = $"ERR shard group id must have no spaces or control characters ({ArgumentLabel(position)})";
        else if (!TryParseDigits(words[position + 1], out ranges))
            error = $"ERR failed to parse number of slots ({ArgumentLabel(position + 1)})";
        else if (!TryParseDigits(words[position + 2], out nodes))
            error = $"ERR failed to parse number of nodes ({ArgumentLabel(position + 2)})";
        else if (((long)ranges * RangeLength) + ((long)nodes * NodeLength) > words.Count - position - HeaderLength)
            error = ShardGroupCommand.WrongArity;
        else
            error = "";

        position += HeaderLength;
        // The first error ends both loops, and the lists are then discarded.
        List<SlotRange> slots = [];
        for (; ranges > 0 && error.Length == 0; ranges--, position += RangeLength)
        {
            error = TryParseRange(out SlotRange range)
                ? ""
                : $"ERR failed to parse slot range ({ArgumentLabel(position)}:{ArgumentLabel(position + RangeLength - 1)})";
            slots.Add(range);
        }

        List<ShardNode> members = [];
        for (; nodes > 0 && error.Length == 0; nodes--, position += NodeLength)
        {
            if (words[position].Length != ShardGroup.NodeIdLength)
                error = $"ERR node id must be 40 characters ({ArgumentLabel(position)})";
            else if (!ConfigTokenizer.IsSingleWord(words[position]))
                error = $"ERR node id must have no spaces or control characters ({ArgumentLabel(position)})";
            else if (!HostPort.TryParse(words[position + 1], out _, out _))
                error = $"ERR failed to parse node address ({ArgumentLabel(position + 1)})";
            else
                error = "";

            members.Add(new ShardNode(words[position], words[position + 1]));
        }

        return error.Length == 0 ? new ShardGroup(id, slots, members) : null;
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
