using Redis.Server.Frontend.Statistics;
using static System.FormattableString;

namespace Redis.Server.Frontend.Hosting;

/// <summary>Fills in a summary with one reading of one node.</summary>
internal sealed class ReadingTerms(Reading reading, string node) : ISummaryTerms
{
    public string Cluster => "the cluster";

    public string ClusterCapitalized => "The cluster";

    public string Node => node;

    public string Value => Invariant($"{(long)reading.Value}");

    public string Percent => Value;

    public string Index => Value;

    public string Bytes
    {
        get
        {
            string size = InfoText.HumanBytes((long)reading.Value); // such as "512B" or "1.50G"
            string number = size[..^1];
            char unit = size[^1];
            return unit == 'B' ? $"{number} B" : $"{number} {unit}B";
        }
    }

    public string Duration
    {
        get
        {
            // The value is negative for a certificate that has expired.
            if (Math.Abs(reading.Value) < TimeSpan.SecondsPerMinute)
                return Invariant($"{reading.Value:0.###}s");

            string sign = reading.Value < 0 ? "-" : "";
            TimeSpan time = TimeSpan.FromSeconds(Math.Abs(reading.Value));
            if (time.Days == 0)
                return Invariant($"{sign}{time.Hours}h {time.Minutes}m");

            return Invariant($"{sign}{time.Days}d {time.Hours}h");
        }
    }

    public string Label(string name) => Array.Find(reading.Labels, label => label.Name == name).Text;
}
