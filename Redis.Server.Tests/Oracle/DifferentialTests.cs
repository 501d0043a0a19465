using System.Globalization;
using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Redis.Server.Tests.Oracle.Families;

namespace Redis.Server.Tests.Oracle;

/// <summary>
/// Every family alone and all of them mixed: generated sequences give the same replies and leave the same dataset as a
/// real redis-server, in RESP2 and RESP3. A failure prints the shrunk sequence as redis-cli lines and FsCheck's seed.
/// </summary>
[TestFixture(OracleRelease.Redis88, 5, false)]
[TestFixture(OracleRelease.Redis88, 40, true, Category = "Long")]
[TestFixture(OracleRelease.Redis70, 40, true, Category = "Long", Description = "The mode of old logs")]
internal sealed class DifferentialTests(OracleRelease release, int runs, bool isLong)
{
    private const int MaxLength = 100;
    private const int LeastCommandsPerRun = 250;

    // The default run is deterministic. REDIS_ORACLE_SEED=<number> tries other sequences, and =<number>,<number>
    // repeats a failure.
    private static readonly ulong[] Seed =
        [.. (Environment.GetEnvironmentVariable("REDIS_ORACLE_SEED") ?? "20260101").Split(',')
            .Select(number => ulong.Parse(number, CultureInfo.InvariantCulture))];

    private readonly Dictionary<string, int> _compared = [];

    private static IReadOnlyList<CommandFamily> Families => AllFamilies.List;

    private int Runs => isLong ? TestScale.Of(runs) : runs;

    /// <summary>
    /// Reports how many commands were compared. A complete run must reach the number that the documents state (the seed
    /// is fixed).
    /// </summary>
    [OneTimeTearDown]
    public void Count()
    {
        int sum = _compared.Values.Sum();
        TestContext.Progress.WriteLine(
            string.Create(CultureInfo.InvariantCulture, $"{sum:N0} generated commands compared."));
        if (_compared.Count == Families.Count + 1)
            Assert.That(sum, Is.GreaterThanOrEqualTo(LeastCommandsPerRun * Runs));
    }

    [TestCaseSource(nameof(Families))]
    [LongInGate(DefaultCases = 5)]
    public void AFamily_AnswersAsRedis(CommandFamily family) => Check(family.Name, [family]);

    [Category("Long")]
    [Test]
    public void AllFamiliesTogether_AnswerAsRedis() => Check("all", Families);

    private void Check(string name, IReadOnlyList<CommandFamily> families)
    {
        if (release == OracleRelease.Redis70)
            families = [.. families.Select(family => family.ForRedis70())];

        Gen<Request> requests =
            families is [var only] ? only.Requests : Gen.OneOf(families.Select(family => family.Requests).ToArray());
        if (isLong || families.Count > 1 || Environment.GetEnvironmentVariable("REDIS_ORACLE_SEED") != null)
            Compare(name, new Comparison(families, ReferenceRedis.Live(release)), requests);
        else
            ReferenceRedis.Check(redis => Compare(name, new Comparison(families, redis), requests));
    }

    private void Compare(string name, Comparison comparison, Gen<Request> requests)
    {
        Gen<Request[]> sequences = Gen.Choose(1, MaxLength).SelectMany(length => Gen.ArrayOf(requests, length));
        Arbitrary<Request[]> arbitrary = Arb.From(sequences, Shrink);
        string? difference = null;
        Property property = Prop.ForAll(arbitrary, sequence =>
        {
            int version = sequence.Length % 2 + 2;
            string? found = comparison.FindDifference(sequence, version);
            difference = found ?? difference;
            return found == null;
        });
        try
        {
            property.Check(Config.QuickThrowOnFailure.WithMaxTest(Runs).WithStartSize(100).WithEndSize(100)
                .WithReplay(Seed[0], Seed.Length > 1 ? Seed[1] : 1));
        }
        catch (Exception failure) when (difference != null)
        {
            string seed = failure.Message.Split('\n')[0];
            Assert.Fail($"{difference}\n{seed}");
        }

        _compared[name] = comparison.Commands;
        TestContext.Out.WriteLine($"{comparison.Commands} generated commands compared.");
    }

    /// <summary>
    /// Shrinks by removing large parts first, then single requests. The number of requests selects the protocol, so
    /// pairs are removed before single ones.
    /// </summary>
    private static IEnumerable<Request[]> Shrink(Request[] sequence)
    {
        for (int part = sequence.Length / 2; part > 0; part /= 2)
        {
            for (int start = 0; start + part <= sequence.Length; start += part)
                yield return [.. sequence[..start], .. sequence[(start + part)..]];
        }
    }
}
