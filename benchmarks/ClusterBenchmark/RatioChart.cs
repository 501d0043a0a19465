using System.Globalization;
using Benchmarks.Measuring;

namespace Benchmarks.ClusterBenchmark;

/// <summary>
/// A panel for each other system, with the throughput of three nodes as a multiple of its own. The axis is logarithmic
/// and the bars begin at 1, so that half the rate and twice the rate have bars of the same length.
/// </summary>
internal static class RatioChart
{
    private const int Width = 720;
    private const int Left = 240;
    private const int Right = 40;
    private const int Top = 30;
    private const int Bottom = 44;
    private const int Heading = 34;
    private const int Row = 22;

    public static string Draw(params (string Title, IReadOnlyList<RecordedRatio> Rows)[] panels)
    {
        panels = Array.FindAll(panels, panel => panel.Rows.Count > 0);
        Axis axis = Axis.Around(panels.SelectMany(panel => panel.Rows));
        Svg svg = new(Width, Top + panels.Sum(panel => Heading + (Row * panel.Rows.Count)) + Bottom);
        svg.Word(10, 20, "Throughput of three nodes, with every write on a majority's disks", size: 15);
        double y = Top;
        foreach ((string title, IReadOnlyList<RecordedRatio> rows) in panels)
        {
            svg.Word(10, y + 22, title, colour: Svg.Accent, size: 13);
            y += Heading;
            svg.Line(axis.X(1), y - 3, axis.X(1), y + (Row * rows.Count) - 3, Svg.Faint);
            foreach (RecordedRatio row in rows)
            {
                DrawRow(svg, axis, row, y);
                y += Row;
            }
        }

        DrawAxis(svg, axis, y);
        return svg.ToString();
    }

    private static void DrawRow(Svg svg, Axis axis, RecordedRatio row, double y)
    {
        double equal = axis.X(1);
        double end = axis.X(row.Ratio);
        svg.Word(24, y + 12, LoadLabel.Of(row.Load));
        if (row.Ratio >= 1)
        {
            svg.Bar(equal, y, end - equal, 16, Svg.Good);
            svg.Word(end + 6, y + 12, RatioLabel.OfRate(row.Ratio));
        }
        else
        {
            svg.Bar(end, y, equal - end, 16, Svg.Faint);
            svg.Word(end - 6, y + 12, RatioLabel.OfRate(row.Ratio), "end");
        }
    }

    private static void DrawAxis(Svg svg, Axis axis, double y)
    {
        svg.Line(Left, y, Width - Right, y, Svg.Faint);
        for (int power = axis.LowestPower; power <= axis.HighestPower; power++)
        {
            double ratio = Math.Pow(2, power);
            svg.Line(axis.X(ratio), y, axis.X(ratio), y + 4, Svg.Faint);
            svg.Word(axis.X(ratio), y + 17, string.Create(CultureInfo.InvariantCulture, $"{ratio}×"), "middle");
        }

        svg.Word(24, y + 17, "logarithmic scale");
        svg.Word(axis.X(1) - 12, y + 35, "← slower", "end");
        svg.Word(axis.X(1) + 12, y + 35, "faster →");
    }

    /// <summary>The range between two powers of two, which reaches at least from a half to two.</summary>
    private readonly record struct Axis(int LowestPower, int HighestPower)
    {
        public static Axis Around(IEnumerable<RecordedRatio> rows)
        {
            double[] powers = [-1, 1, .. rows.Where(row => row.Ratio > 0).Select(row => Math.Log2(row.Ratio))];
            return new Axis((int)Math.Floor(powers.Min()), (int)Math.Ceiling(powers.Max()));
        }

        public double X(double ratio)
        {
            double share = Math.Max(0, Math.Log2(ratio) - LowestPower) / (HighestPower - LowestPower);
            return Left + (share * (Width - Left - Right));
        }
    }
}
