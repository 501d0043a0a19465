using System.Globalization;

namespace Redis.Server.Frontend;

/// <summary>Validates the save directive, which consists of pairs of seconds and change counts.</summary>
internal static class SavePoints
{
    /// <summary>Returns null if the words are valid, otherwise the error text.</summary>
    public static string? Check(IReadOnlyList<string> words)
    {
        // The seconds (even positions) must be at least 1, and the change counts (odd positions) at least 0.
        bool wellFormed = words.Count % 2 == 0 && words.Select((w, i) => (w, i)).All(p =>
            long.TryParse(p.w, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out long number)
                && number >= (p.i % 2 == 0 ? 1 : 0));
        return wellFormed ? null : "Invalid save parameters";
    }
}
