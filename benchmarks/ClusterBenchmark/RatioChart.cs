using System.Globalization;
using Benchmarks.Measuring;

namespace Benchmarks.ClusterBenchmark;

/// <summary>A panel for each other system, with the throughput of three nodes as a multiple of its own.</summary>
internal static class RatioChart
{
    private const int Width = 720;
    private const int Left = 210;
    private const int Right = 50;
    private const int Row = 26;
    private const int Margin = 24;

    public static string Draw(params (string Title, string Colour, IReadOnlyList<RecordedRatio> Rows)[] panels)
    {
        panels = Array.FindAll(panels, panel => panel.Rows.Count > 0);
        double unit =
            (Width - Left - Right) / panels.SelectMany(panel => panel.Rows).Select(row => row.Ratio).Append(1.5).Max();
        int height = (2 * Margin) + panels.Sum(panel => Row * (panel.Rows.Count + 1)) + 8;
        Svg svg = new(Width, height);
        svg.Word(10, 18, "Throughput of three nodes, with every write on a majority's disks", size: 14);
        svg.Word(Left + unit, height - 8, "1.0 = equally fast", "middle", Svg.Faint, 11);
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
