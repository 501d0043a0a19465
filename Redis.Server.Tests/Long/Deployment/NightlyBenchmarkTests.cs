using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using NUnit.Framework;

namespace Redis.Server.Tests.Deployment;

/// <summary>The verdict and the report of .ci/benchmarks.py, with a stand-in for the benchmarks.</summary>
[Category("Long")]
[Platform("Linux")]
[SupportedOSPlatform("linux")]
internal sealed class NightlyBenchmarkTests
{
    private string _directory = null!;

    private string History => Path.Combine(_directory, "history");

    [SetUp]
    public void CreateDirectory() => _directory = Directory.CreateTempSubdirectory("benchmarks-").FullName;

    [TearDown]
    public void DeleteDirectory() => Directory.Delete(_directory, recursive: true);

    [Test]
    public async Task AMissedGoal_IsAResult_WithItsTableAndTrend()
    {
        await RunAsync("night-1", "0.5");
        await RunAsync("night-2", "0.9");
        await RunAsync("night-3", "0.6");

        (int code, string output) = await RunAsync("night-4", "0.7");

        Assert.That(code, Is.Zero, output);
        Assert.That(output, Does.Contain("| SET | 0.50 | 0.90 | 0.60 | 0.70 |\n")
            .And.Contain("| Workloads: goals met | 1 of 9 | 1 of 9 | 1 of 9 | 1 of 9 |\n")
            .And.Contain("## Workloads\n\n| load | goal |\n|---|---|\n| lock | 1.50, missed |\n"));
        JsonNode reference =
            JsonNode.Parse(await File.ReadAllTextAsync(Path.Combine(History, "night-4", "reference.json")))!;
        Assert.That((double)reference["loads"]![0]!["ratio"]!, Is.EqualTo(0.6), "the median of the earlier nights");
    }

    [TestCase(2, 0, "**Throughput has regressed.**")]
    [TestCase(0, 134, "**Workloads has failed with exit code 134.**")]
    public async Task ARegressionOrACrash_Fails_AndKeepsTheOtherResults(int cluster, int workloads, string verdict)
    {
        (int code, string output) = await RunAsync("night-1", "0.1", cluster, workloads);

        Assert.That(code, Is.EqualTo(1), output);
        Assert.That(output, Does.StartWith(verdict).And.Contain("| SET | 0.10 |").And.Contain("## The library\n\n|"));
    }

    [Test]
    public async Task TheHistory_IsBounded_AndMayHaveRunsWithoutResults()
    {
        for (int night = 100; night < 200; night++)
            Directory.CreateDirectory(Path.Combine(History, $"night-{night}"));

        (int code, string output) = await RunAsync("night-200", "0.5");

        Assert.That(code, Is.Zero, output);
        Assert.That(Directory.GetDirectories(History).Select(Path.GetFileName),
            Is.EquivalentTo(Enumerable.Range(111, 90).Select(night => $"night-{night}")));
    }

    private async Task<(int Code, string Output)> RunAsync(
        string night, string ratio, int cluster = 0, int workloads = 2)
    {
        string program = Path.Combine(_directory, $"{night}.sh");
        await File.WriteAllTextAsync(program, $$"""
            #!/bin/sh
            if [ "$1" = cluster ]; then
                echo '{"loads": [{"name": "SET", "ratio": {{ratio}} }]}' >"${4#--output=}"
                exit {{cluster}}
            fi
            printf 'Warming up\n\n| load | goal |\n|---|---|\n| lock | 1.50, missed |\n\nGoals met: 1 of 9\n'
            case $1 in round-trips) exit 2 ;; workloads) exit {{workloads}} ;; esac
            """);
        File.SetUnixFileMode(program, UnixFileMode.UserRead | UnixFileMode.UserExecute);
        return await ExternalProcess.RunAsync(
            "python3", SourceTree.PathOf(".ci", "benchmarks.py"), History, night, program, program);
    }
}
