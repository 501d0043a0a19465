using System.Runtime.Serialization;

namespace Raft.Storage.Serialization;

/// <summary>Stores a <see cref="TimeZoneInfo"/> as a text, which begins with its id and a semicolon.</summary>
/// <remarks>
/// Most of the system's zones have rules that share a day. .NET 11 writes them exactly at the end of its text, which
/// .NET 10 ignores, and so gets other offsets. Such a text therefore follows the id and a separator. .NET 10 cannot
/// parse that, and so release 0.14.0 looks the zone up by its id.
/// </remarks>
internal static class StoredZones
{
    private const string Separator = ";!";

    /// <summary>Parses the text once as a test, so that no zone is stored that cannot be restored.</summary>
    public static string Format(TimeZoneInfo zone)
    {
        string text = zone.ToSerializedString();
        if (TryParse(text) is null)
        {
            throw new NotSupportedException(
                $".NET cannot read back the time zone {zone.Id}. Store its Id, or give it a JsonConverter.");
        }

        return HasRulesThatShareADay(zone) ? zone.Id + Separator + text : text;
    }

    // Release 0.5.0 has stored zones that cannot be parsed.
    public static TimeZoneInfo Parse(string text)
    {
        string id = text.Split(';', 2)[0];
        string prefix = id + Separator;
        return TryParse(text.StartsWith(prefix, StringComparison.Ordinal) ? text[prefix.Length..] : text)
            ?? TimeZoneInfo.FindSystemTimeZoneById(id);
    }

    private static bool HasRulesThatShareADay(TimeZoneInfo zone)
    {
        TimeZoneInfo.AdjustmentRule[] rules = zone.GetAdjustmentRules();
        return rules.Zip(rules.Skip(1)).Any(pair => pair.Second.DateStart.Date <= pair.First.DateEnd.Date);
    }

    private static TimeZoneInfo? TryParse(string text)
    {
        try
        {
            return TimeZoneInfo.FromSerializedString(text);
        }
        catch (SerializationException)
        {
            return null;
        }
    }
}
