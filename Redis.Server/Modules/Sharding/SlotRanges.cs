using System.Globalization;

namespace Redis.Server.Modules.Sharding;

/// <summary>Parses hash slot ranges such as "0:8191,9000", with the stable role. An empty text means none.</summary>
internal static class SlotRanges
{
    public static bool TryParse(string text, out List<SlotRange> ranges)
    {
        ranges = [];
        if (text.Length == 0)
            return true;
        foreach (string part in text.Split(','))
        {
            string[] ends = part.Split(':');
            if (ends.Length > 2 || !IsSlot(ends[0], out int first) || !IsSlot(ends[^1], out int last) || last < first)
                return false;
            ranges.Add(new SlotRange(first, last, SlotRole.Stable, 0));
        }
        return true;
    }

    /// <summary>Parses the syntax of RAFT.SCAN and reshard: "0-100,935".</summary>
    public static bool TryParseDashed(string text, out List<SlotRange> ranges)
    {
        ranges = [];
        return text.Length > 0 && !text.Contains(':', StringComparison.Ordinal)
            && TryParse(text.Replace('-', ':'), out ranges);
    }

    /// <summary>Returns null if the text is valid, otherwise the error text.</summary>
    public static string? Check(string text) =>
        TryParse(text, out _) ? null : "Not a valid slot config";

    private static bool IsSlot(string text, out int slot) =>
        int.TryParse(text, NumberStyles.AllowLeadingWhite, CultureInfo.InvariantCulture, out slot)
            && slot is >= 0 and < KeySlot.Count;
}
