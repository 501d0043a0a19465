using System.Globalization;

namespace Redis.Server.Frontend;

/// <summary>The syntax of the save directive: pairs of seconds and changes.</summary>
internal static class SavePoints
{
    /// <summary>For the option's row: null, or what is wrong.</summary>
    public static string? Check(IReadOnlyList<string> words)
    {
        bool wellFormed = words.Count % 2 == 0 && words.Select((w, i) => (w, i)).All(p =>
            long.TryParse(p.w, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out long number)
                && number >= (p.i % 2 == 0 ? 1 : 0));
        return wellFormed ? null : "Invalid save parameters";
    }
}
