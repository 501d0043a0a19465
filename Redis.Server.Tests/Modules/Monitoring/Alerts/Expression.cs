using System.Globalization;
using System.Text.RegularExpressions;

namespace Redis.Server.Tests.Modules.Monitoring.Alerts;

/// <summary>
/// Evaluates, at one instant, the subset of PromQL that this project's alerts use: metrics by name, numbers, abs,
/// timestamp, max and count by labels, the last value over a time, arithmetic, comparisons, "or" and "and on". Anything
/// else is rejected.
/// </summary>
internal sealed partial class Expression
{
    private static readonly string[][] Levels = [["or"], ["and"], ["<", ">", "=="], ["+", "-"], ["*", "/"]];

    private readonly string[] _words;
    private readonly Scrape _scrape;
    private int _next;

    private Expression(string text, Scrape scrape)
    {
        _words = [.. Word().Matches(text).Select(match => match.Value)];
        _scrape = scrape;
    }

    private string Next => _next < _words.Length ? _words[_next] : "";

    /// <summary>The resulting samples; an alert fires for each.</summary>
    public static IReadOnlyList<Sample> Evaluate(string text, Scrape scrape)
    {
        Expression expression = new(text, scrape);
        IReadOnlyList<Sample> found = expression.Operation(0).Samples;
        return expression.Next.Length == 0
            ? found : throw new FormatException($"'{expression.Next}' is more than is understood here: {text}");
    }

    private Operand Operation(int level)
    {
        if (level == Levels.Length)
            return Term();
        Operand left = Operation(level + 1);
        while (Levels[level].Contains(Next))
        {
            string sign = _words[_next++];
            left = sign switch
            {
                "or" => left with { Samples = Union(left.Samples, Operation(level + 1).Samples) },
                "and" => left with { Samples = Intersection(left.Samples, On(), Operation(level + 1).Samples) },
                _ => Combine(left, sign, Operation(level + 1)),
            };
        }

        return left;
    }

    private Operand Term()
    {
        string word = _words[_next++];
        if (double.TryParse(word, CultureInfo.InvariantCulture, out double number))
            return new Operand(number, []);
        if (word == "(")
            return Closed(Operation(0));
        if (word is "max" or "count")
        {
            string[] labels = Labels();
            IEnumerable<IGrouping<string, Sample>> groups = Parenthesis()
                .Samples.GroupBy(sample => sample.KeyBy(labels));
            return new Operand(null, [.. groups.Select(group => new Sample(
                labels.ToDictionary(label => label, label => group.First().Labels.GetValueOrDefault(label, "")),
                word == "max" ? group.Max(sample => sample.Value) : group.Count()))]);
        }

        return word switch
        {
            "abs" => new Operand(null,
                [.. Parenthesis().Samples.Select(sample => sample.With(Math.Abs(sample.Value)))]),
            "timestamp" => new Operand(null, [.. Parenthesis().Samples.Select(sample => sample.With(_scrape.Time))]),
            "last_over_time" => new Operand(null, Latest()),
            _ when Next == "(" => throw new FormatException($"'{word}' is not understood here."),
            _ => new Operand(null, [.. _scrape.Samples.Where(sample => sample.Labels["__name__"] == word)]),
        };
    }

    /// <summary>The last value of each instance, including one that no longer responds.</summary>
    private Sample[] Latest()
    {
        Expect("(");
        string name = _words[_next++];
        foreach (string word in (string[])["[", "1d", "]", ")"])
            Expect(word);
        return [.. _scrape.Samples.Concat(_scrape.Earlier).Where(sample => sample.Labels["__name__"] == name)
            .DistinctBy(sample => sample.Key)];
    }

    private string[] On()
    {
        Expect("on");
        return Names();
    }

    private static Sample[] Union(IReadOnlyList<Sample> left, IReadOnlyList<Sample> right) =>
        [.. left, .. right.Where(sample => left.All(other => other.Key != sample.Key))];

    private static Sample[] Intersection(IReadOnlyList<Sample> left, string[] on, IReadOnlyList<Sample> right) =>
        [.. left.Where(sample => right.Any(other => other.KeyBy(on) == sample.KeyBy(on)))];

    private string[] Labels()
    {
        Expect("by");
        return Names();
    }

    private string[] Names()
    {
        Expect("(");
        List<string> labels = [];
        while (Next != ")")
        {
            labels.Add(_words[_next++]);
            if (Next == ",")
                _next++;
        }

        Expect(")");
        return [.. labels];
    }

    private Operand Parenthesis()
    {
        Expect("(");
        return Closed(Operation(0));
    }

    private Operand Closed(Operand inner)
    {
        Expect(")");
        return inner;
    }

    private void Expect(string word)
    {
        if (Next != word)
            throw new FormatException($"'{Next}' stands where '{word}' should.");
        _next++;
    }

    private static Operand Combine(Operand left, string sign, Operand right)
    {
        if (left.Number is { } a && right.Number is { } b)
            return new Operand(Apply(a, sign, b), []);
        IReadOnlyList<Sample> samples = left.Number is null ? left.Samples : right.Samples;
        return new Operand(null, [.. samples.SelectMany(sample =>
        {
            double? other = left.Number ?? right.Number
                ?? right.Samples.FirstOrDefault(one => one.Key == sample.Key)?.Value;
            double? result = other is not { } value ? null : left.Number is null
                ? Apply(sample.Value, sign, value) : Apply(value, sign, sample.Value);
            return result is { } found ? (Sample[])[sample.With(found)] : [];
        })]);
    }

    /// <summary>A false comparison yields no sample, and a true one yields its left side.</summary>
    private static double? Apply(double a, string sign, double b) => sign switch
    {
        "<" => a < b ? a : null,
        ">" => a > b ? a : null,
        "==" => a == b ? a : null,
        "+" => a + b,
        "-" => a - b,
        "*" => a * b,
        _ => a / b,
    };

    [GeneratedRegex(@"\w+(?:\.\d+)?|==|[-+*/<>(),]|\S")]
    private static partial Regex Word();

    private sealed record Operand(double? Number, IReadOnlyList<Sample> Samples);
}
