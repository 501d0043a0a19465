using System.Globalization;
using System.Text;

namespace Redis.Server.Frontend.Statistics;

/// <summary>LATENCY GRAPH: an ASCII chart of the samples, each labeled with its age, as Redis draws it.</summary>
internal static class LatencyGraph
{
    private const int Columns = 80;
    private const int Rows = 4;
    // The characters for the top of a bar, from low to high. Each row thus shows three steps of height.
    private const string Levels = "_o#";

    public static string Draw(string name, LatencySeries series, long now)
    {
        (long Time, long Milliseconds)[] samples = [.. series.Samples];
        long high = samples.Max(sample => sample.Milliseconds);
        long low = samples.Min(sample => sample.Milliseconds);
        StringBuilder text = new();
        text.Append(CultureInfo.InvariantCulture, $"{name} - high {high} ms, low {low} ms (all time high {series.Worst} ms)\n");
        text.Append('-', Columns).Append('\n');
        string[] ages = [.. samples.Select(sample => Age(now - sample.Time))];
        int[] steps = [.. samples.Select(sample => Step(sample.Milliseconds - low, high - low))];
        for (int first = 0; first < samples.Length; first += Columns)
        {
            int end = Math.Min(samples.Length, first + Columns);
            DrawStrip(text, steps[first..end], ages[first..end]);
            if (end < samples.Length)
                text.Append('\n');
        }

        return text.ToString();
    }

    /// <summary>Scales a value between 0 and <paramref name="range"/> to a bar height, in thirds of a row.</summary>
    private static int Step(long value, long range) =>
        (int)Math.Min(Rows * Levels.Length - 1, value * (double)(Rows * Levels.Length) / Math.Max(1, range));

    /// <summary>Draws one bar per sample, and below each bar the sample's age, written vertically.</summary>
    private static void DrawStrip(StringBuilder text, int[] steps, string[] ages)
    {
        for (int row = 0; row < Rows; row++)
        {
            int bottom = (Rows - row - 1) * Levels.Length;
            foreach (int step in steps)
            {
                int level = step - bottom;
                if (level < 0)
                    text.Append(' ');
                else
                    text.Append(level < Levels.Length ? Levels[level] : '|');
            }

            text.Append('\n');
        }

        text.Append(' ', steps.Length).Append('\n');
        for (int i = 0; i < ages.Max(age => age.Length); i++)
        {
            foreach (string age in ages)
                text.Append(i < age.Length ? age[i] : ' ');

            text.Append('\n');
        }
    }

    private static string Age(long seconds) => seconds switch
    {
        < 60 => $"{seconds}s",
        < 3600 => $"{seconds / 60}m",
        < 86400 => $"{seconds / 3600}h",
        _ => $"{seconds / 86400}d",
    };
}
