using System.Globalization;
using Benchmarks.Measuring;

namespace Benchmarks.ClusterBenchmark;

/// <summary>
/// A bar for each load: the throughput of three nodes as a multiple of one redis-server's, and of a replicated Redis's.
/// </summary>
internal static class RatioChart
{
    private const int Width = 720;
    private const int Left = 210;
    private const int Right = 50;
    private const int Row = 26;
    private const int Margin = 24;

    public static string Draw(IReadOnlyList<RecordedRatio> single, IReadOnlyList<RecordedRatio> replicated)
    {
        (string Title, string Colour, IReadOnlyList<RecordedRatio> Rows)[] panels =
        [
            ("Against one redis-server with appendfsync always", Svg.Accent, single),
            ("Against a Redis primary with two replicas, all with appendfsync always, and WAIT 1", Svg.Good,
                replicated),
        ];
        panels = Array.FindAll(panels, panel => panel.Rows.Count > 0);
        double unit = (Width - Left - Right) / single.Concat(replicated).Select(row => row.Ratio).Append(1.5).Max();
        int height = (2 * Margin) + panels.Sum(panel => Row * (panel.Rows.Count + 1)) + 8;
        Svg svg = new(Width, height);
        svg.Word(10, 18, "Throughput of three nodes, with every write on a majority's disks", size: 14);
        svg.Word(Left + unit, height - 8, "1.0 = as fast as Redis", "middle", Svg.Faint, 11);
        double y = Margin + 4;
        foreach ((string title, string colour, IReadOnlyList<RecordedRatio> rows) in panels)
        {
            svg.Word(10, y + 16, title, colour: colour, size: 13);
            y += Row;
            double top = y;
            foreach (RecordedRatio row in rows)
            {
                svg.Word(Left - 10, y + 14, LoadLabel.Of(row.Load), "end");
                svg.Bar(Left, y, unit * row.Ratio, 18, colour);
                svg.Word(Width - 10, y + 14, row.Ratio.ToString("F2", CultureInfo.InvariantCulture), "end");
                y += Row;
            }

            svg.Line(Left + unit, top - 4, Left + unit, y - 4, Svg.Faint);
        }

        return svg.ToString();
    }
}
