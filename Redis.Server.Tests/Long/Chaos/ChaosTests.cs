using System.Diagnostics;
using System.Globalization;
using NUnit.Framework;
using Redis.Server.Tests.Chaos.Workloads;

namespace Redis.Server.Tests.Chaos;

/// <summary>
/// Injects every kind of fault while clients run: on one group, and on several groups that continuously migrate slots
/// and are flushed and restored. Short by default; the Chaos target of build.cake runs for hours.
/// </summary>
[Category("Long")]
[TestFixture]
[NonParallelizable]
internal sealed class ChaosTests
{
    private const int Nodes = 3;

    // Without a duration there is one short round. A long round takes about a minute.
    private static readonly TimeSpan Duration = TimeSpan.FromMinutes(
        double.Parse(Environment.GetEnvironmentVariable("CHAOS_MINUTES") ?? "0", CultureInfo.InvariantCulture));
    private static readonly int StepsPerRound = Duration > TimeSpan.Zero ? 20 : 3;
    private static readonly int Seed = int.Parse(Environment.GetEnvironmentVariable("CHAOS_SEED") ?? "2026",
        CultureInfo.InvariantCulture);
    private static readonly TestCaseData[] Groups = Environment.GetEnvironmentVariable("CHAOS_GROUPS") is { } counts
        ? [.. counts.Split(',').Select(count => new TestCaseData(int.Parse(count, CultureInfo.InvariantCulture)))]
        : [new(1), new TestCaseData(2).SetCategory("Nightly")];

    private ChaosGroups? _groups;

    [TearDown]
    public void TearDown()
    {
        _groups?.ReportIfFailed();
        _groups?.Dispose();
        _groups = null;
    }

    [TestCaseSource(nameof(Groups))]
    public async Task UnderRandomFaults_ClientsSeeNoAnomalies(int groups)
    {
        _groups = await ChaosGroups.FormAsync(groups, Nodes, "--raft.log-max-file-size", "400000",
            "--raft.log-max-cache-size", "100000", "--raft.snapshot-req-max-size", "16384");
        Tally tally = new();
        Nemesis[] nemeses =
            [.. _groups.Groups.Select((group, number) => new Nemesis(group, new Random(Seed + (number * 100)), tally))];
        using DisasterRecovery? disasters = groups > 1 ? new DisasterRecovery(_groups, new Random(Seed)) : null;
        long start = Stopwatch.GetTimestamp();
        List<Anomaly> found = [];
        int rounds = 0;
        int moves = 0;
        while (rounds == 0 || (found.Count == 0 && Stopwatch.GetElapsedTime(start) < Duration))
        {
            ChaosRound round = new(_groups, Seed + rounds, $"chaos-{Seed}-{++rounds}", tally, clocksAgree: false)
            {
                Flushes = groups > 1 && rounds % 3 == 0,
                Disasters = disasters,
            };
            found.AddRange(await round.RunAsync(async () =>
            {
                await Task.WhenAll(nemeses.Select(nemesis => nemesis.RunAsync(round.Journal, StepsPerRound)));
                await Eventually.TrueAsync("clients to complete 100 operations",
                    () => Task.FromResult(tally.Of(RequestOutcome.Done) > 100));
            }));
            moves += round.Moves;
            if (round.SavedAs is { } path)
                TestContext.Out.WriteLine($"The history is in {path}");
            int faults = nemeses.Sum(nemesis => nemesis.Counts.Values.Sum());
            await TestContext.Progress.WriteLineAsync($"{Stopwatch.GetElapsedTime(start):hh\\:mm\\:ss} round {rounds}: {tally.Operations} operations, {faults} faults, {moves} moves, {disasters?.Count ?? 0} restores, {found.Count} anomalies");
        }

        string summary = ChaosSummary.Text(Seed, Stopwatch.GetElapsedTime(start), rounds, moves, tally, nemeses, _groups,
            found);
        TestContext.Out.WriteLine(summary);
        await TestContext.Progress.WriteLineAsync(summary);
        Assert.That(found, Is.Empty);
        Assert.That(moves, groups > 1 ? Is.Positive : Is.Zero);
    }
}
