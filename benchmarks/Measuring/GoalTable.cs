using System.Globalization;

namespace Benchmarks.Measuring;

/// <summary>A Markdown table whose last column is a goal. Columns without any value are left out.</summary>
internal sealed class GoalTable(params string[] headings)
{
    private readonly List<string[]> _rows = [];
    private int _goals;
    private int _missed;

    /// <summary>Adds a row, which misses its goal if the result is higher, or is not a number.</summary>
    public void Add(double result, double? goal, params object?[] cells) =>
        Add(goal is null || result <= goal, goal, cells);

    /// <summary>Adds a row that the caller has judged.</summary>
    public void Add(bool isMet, double? goal, params object?[] cells)
    {
        _goals += goal is null ? 0 : 1;
        _missed += isMet ? 0 : 1;
        _rows.Add([.. cells.Select(TextOf), TextOf(goal) + (isMet ? "" : ", missed")]);
    }

    /// <summary>Returns the exit code: 2 if a goal was missed.</summary>
    public int Print()
    {
        string[] all = [.. headings, "goal"];
        int[] shown = [.. Enumerable.Range(0, all.Length).Where(column => _rows.Exists(row => row[column].Length > 0))];
        Console.WriteLine($"\n{LineOf(all)}\n|{string.Concat(shown.Select(_ => "---|"))}");
        _rows.ForEach(row => Console.WriteLine(LineOf(row)));
        Console.WriteLine(_goals == 0 ? "\nNo goal applies" : $"\nGoals met: {_goals - _missed} of {_goals}");
        return _missed == 0 ? 0 : 2;

        string LineOf(string[] cells) => $"| {string.Join(" | ", shown.Select(column => cells[column]))} |";
    }

    private static string TextOf(object? cell) => cell is IFormattable number
        ? number.ToString(cell is double ? "F2" : "N0", CultureInfo.InvariantCulture) : (string?)cell ?? "";
}
