using System.Globalization;

namespace Redis.Server.Tests.Simulation;

/// <summary>A soak runs for a time, and then on to a minimum of seeds, so that a slow machine proves as much.</summary>
internal readonly record struct SoakLength(TimeSpan Duration, int MinSeeds)
{
    /// <summary>Whether the soak is to run one seed, and to print all that happens.</summary>
    public bool IsTrace => Duration == TimeSpan.Zero && MinSeeds == 1;

    /// <summary>Reads "SECONDS" or "SECONDS,SEEDS".</summary>
    public static SoakLength Parse(string text)
    {
        int[] numbers = [.. text.Split(',', 2).Select(word => int.Parse(word, CultureInfo.InvariantCulture))];
        return new(TimeSpan.FromSeconds(numbers[0]), Math.Max(1, numbers.ElementAtOrDefault(1)));
    }

    public bool IsOver(TimeSpan elapsed, int seeds) => elapsed >= Duration && seeds >= MinSeeds;
}
