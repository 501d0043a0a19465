namespace Redis.Server.Frontend.Hosting;

/// <summary>Measures <see cref="Conditions.ClockOff"/> for status and the cluster page, which ask all nodes.</summary>
internal static class ClockComparison
{
    /// <summary>The members whose clocks are too far from the median, each with its offset in seconds.</summary>
    /// <param name="clocks">The seconds by which each member's clock is ahead of the caller's.</param>
    public static IEnumerable<(string Node, Reading Offset)> WrongClocks((string Node, double Ahead)[] clocks)
    {
        if (clocks.Length == 0)
            yield break;

        double median = clocks.Select(clock => clock.Ahead).Order().ElementAt((clocks.Length - 1) / 2);
        foreach ((string node, double ahead) in clocks)
        {
            double offset = ahead - median;
            if (Conditions.ClockOff.Holds(new Reading(Math.Abs(offset))))
                yield return (node, new Reading(Math.Round(offset)));
        }
    }
}
