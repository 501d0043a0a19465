using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// The property that a simulator's generated schedules break no rule. A schedule that does is shrunk and saved, and the
/// failure begins with the command that replays it.
/// </summary>
/// <typeparam name="T">A schedule. Its text is the file that the command reads.</typeparam>
/// <param name="Schedules">Generates and shrinks.</param>
/// <param name="Run">Returns the failure, or null.</param>
/// <param name="Command">The verb of this test program that replays a file.</param>
internal sealed record ScheduleProperty<T>(Arbitrary<T> Schedules, Func<T, Exception?> Run, string Command)
    where T : notnull
{
    private const int ShownLines = 60;

    // The increment of SplitMix64. With a small one, neighbouring seeds would give overlapping streams.
    private const ulong Gamma = 0x9E3779B97F4A7C15;

    public ulong Seed { get; init; } = TestDefaults.Seed;

    /// <summary>How many smaller schedules are tried.</summary>
    public int ShrinkRuns { get; init; } = 2000;

    /// <summary>Names the broken rule. A smaller schedule counts only if it breaks the same one.</summary>
    public Func<Exception, string?> RuleOf { get; init; } = failure => failure.GetType().Name;

    /// <summary>Gets the shrunk schedules. CI keeps this folder after a failure.</summary>
    public string Folder { get; init; } = Path.Combine(SourceTree.Root, "artifacts", "test-results");

    /// <summary>Runs generated schedules.</summary>
    /// <param name="count">How many.</param>
    /// <param name="part">Tests that share a generator get different schedules with different parts.</param>
    /// <param name="counts">Selects the failures that violate this property; by default, all.</param>
    public void Check(int count, int part = 0, Predicate<Exception>? counts = null)
    {
        (T Schedule, Exception Failure)? smallest = null;
        int shrinks = 0;
        Arbitrary<T> schedules = Arb.From(
            Schedules.Generator, schedule => Schedules.Shrinker(schedule).TakeWhile(_ => shrinks++ < ShrinkRuns));
        Property property = Prop.ForAll(schedules, schedule =>
        {
            if (Run(schedule) is not { } failure || counts?.Invoke(failure) == false
                || (smallest is { } known && RuleOf(known.Failure) != RuleOf(failure)))
            {
                return true;
            }

            smallest = (schedule, failure);
            return false;
        });
        try
        {
            FsCheck.Check.One(
                Config.QuickThrowOnFailure.WithMaxTest(count).WithQuietOnSuccess(true)
                    .WithReplay((Seed << 8) + (ulong)part, Gamma),
                property);
        }
        catch (Exception) when (smallest is { } found)
        {
            throw new AssertionException(Report(found.Schedule, found.Failure));
        }
    }

    private string Report(T schedule, Exception failure)
    {
        string[] lines = $"{schedule}".Split('\n');
        string file = Path.Combine(Directory.CreateDirectory(Folder).FullName, $"schedule-{Guid.NewGuid():N}.txt");
        File.WriteAllText(file, $"{schedule}");
        return $"dotnet run -c Release --project {typeof(T).Assembly.GetName().Name} -- {Command} {file}\n"
            + $"PROPERTY_SEED={Seed}: {failure}\n{string.Join('\n', lines.Take(ShownLines))}"
            + (lines.Length > ShownLines ? $"\n… and {lines.Length - ShownLines} more steps" : "");
    }
}

/// <summary>What the generators of schedules share.</summary>
internal static class ScheduleProperty
{
    /// <summary><c>.ci/run</c> runs these long tests in the background.</summary>
    public const string Category = "Schedules";

    /// <summary>Seeds for the parts of a run that a schedule does not list, such as the delays of messages.</summary>
    public static Gen<int> Seeds => Gen.Choose(0, 999_999_999);

    /// <summary>Removes ever smaller parts of a list, from halves to single items.</summary>
    public static IEnumerable<T[]> Shorten<T>(IReadOnlyList<T> items)
    {
        for (int size = (items.Count + 1) / 2; size >= 1; size /= 2)
        {
            for (int start = 0; start + size <= items.Count; start += size)
                yield return [.. items.Take(start), .. items.Skip(start + size)];
        }
    }
}
