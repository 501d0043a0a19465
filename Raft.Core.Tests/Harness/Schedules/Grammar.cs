using System.Globalization;
using FsCheck;
using FsCheck.Fluent;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// Combines FsCheck generators of text. Wherever a part is an object, it is a generator or a constant. Steps are
/// separated by semicolons.
/// </summary>
internal static class Grammar
{
    /// <summary>Fills each hole of a template with a value of its generator.</summary>
    public static Gen<string> Text(FormattableString template) =>
        Gen.CollectToArray(template.GetArguments().Select(Of))
            .Select(words => string.Format(CultureInfo.InvariantCulture, template.Format, [.. words]));

    public static Gen<string> Pick(params object[] choices) => Gen.OneOf(choices.Select(Of));

    /// <summary>Both limits are included.</summary>
    public static Gen<string> Between(int least, int most) =>
        Gen.Choose(least, most).Select(number => number.ToString(CultureInfo.InvariantCulture));

    /// <summary>The first part with a probability in percent, and otherwise the second.</summary>
    public static Gen<string> Maybe(int percent, object part, object? otherwise = null) =>
        Gen.Frequency((percent, Of(part)), (100 - percent, Of(otherwise)));

    public static Gen<string> Sequence(params object[] parts) =>
        Gen.CollectToArray(parts.Select(Of)).Select(steps => string.Join(';', steps));

    public static Gen<string> Repeat(int least, int most, Gen<string> part) =>
        from count in Gen.Choose(least, most) from steps in part.ArrayOf(count) select string.Join(';', steps);

    /// <summary>Some of the numbers from 1 to <paramref name="last"/>, separated by commas; 0 for none.</summary>
    public static Gen<string> SomeUpTo(int last) =>
        Gen.SubListOf(Enumerable.Range(1, last)).Select(ids => string.Join(',', ids.DefaultIfEmpty()));

    private static Gen<string> Of(object? part) =>
        part as Gen<string> ?? Gen.Constant(Convert.ToString(part, CultureInfo.InvariantCulture) ?? "");
}
