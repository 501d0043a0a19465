using System.Globalization;

namespace Redis.Server.Frontend.Cluster;

/// <summary>Formats and parses lists of hash slots as CLUSTER NODES shows them, such as "0-8191 9000".</summary>
internal static class SlotText
{
    /// <summary>Joins slots, given in ascending order, into ranges.</summary>
    public static IReadOnlyList<string> Format(IEnumerable<int> slots)
    {
        List<SlotRange> ranges = [];
        foreach (int slot in slots)
            SlotRange.Add(ranges, slot, SlotRole.Stable, 0);

        return [.. ranges.Select(range => string.Create(
            CultureInfo.InvariantCulture, $"{range.First}{(range.Last > range.First ? $"-{range.Last}" : "")}"))];
    }

    /// <summary>Parses ranges, and skips migration markers such as [42->-…].</summary>
    /// <exception cref="FormatException">A range is invalid.</exception>
    public static IReadOnlyList<SlotRange> ParseRanges(IEnumerable<string> slots, SlotRole role) =>
    [
        .. from text in slots
           where text[0] != '['
           let ends = text.Split('-')
           let range = new SlotRange(Number(ends[0]), Number(ends[^1]), role, 0)
           select range.IsValid ? range : throw new FormatException($"'{text}' are no slots"),
    ];

    private static int Number(string text) =>
        int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out int number) ? number : -1;
}
