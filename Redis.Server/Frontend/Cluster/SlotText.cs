using System.Globalization;

namespace Redis.Server.Frontend;

/// <summary>Slots as CLUSTER NODES writes them: 0-8191, 9000.</summary>
internal static class SlotText
{
    /// <param name="slots">In order.</param>
    public static IReadOnlyList<string> Of(IEnumerable<int> slots)
    {
        List<SlotRange> ranges = [];
        foreach (int slot in slots)
            SlotRange.Add(ranges, slot, SlotRole.Stable, 0);

        return [.. ranges.Select(range => string.Create(
            CultureInfo.InvariantCulture, $"{range.First}{(range.Last > range.First ? $"-{range.Last}" : "")}"))];
    }

    /// <summary>Reads them. Marks of moves, such as [42->-…], are left out.</summary>
    /// <exception cref="FormatException">They are something else.</exception>
    public static IReadOnlyList<SlotRange> Ranges(IEnumerable<string> slots, SlotRole role) =>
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
