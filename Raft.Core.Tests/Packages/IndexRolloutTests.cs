using System.Collections.Concurrent;
using System.Text.Json;
using NUnit.Framework;

namespace Raft.Core.Tests.Packages;

/// <summary>Three processes run two builds of <see cref="IndexRolloutProgram"/>, which checks its own queries.</summary>
[Category("Long")]
[NonParallelizable]
public sealed class IndexRolloutTests
{
    private const int Indexes = 2;

    [Test]
    public async Task ANewIndex_IsExactAndUnique_ThroughADeployARollbackAndASecondDeploy()
    {
        using TemporaryDirectory oldSources = new(), newSources = new();
        string oldBuild = await BuildAsync(oldSources, IndexRolloutProgram.Source);
        string newBuild = await BuildAsync(newSources, $"#define INDEXES\n{IndexRolloutProgram.Source}");
        using Service service = new(oldBuild);
        await service.UntilAsync("the old build writes", 0, now => now is { Voters: 3, Writes: > 1000 });

        await DeployAsync(0);
        await DeployAsync(1);

        // The rollback begins with a crash of the node that has filled the indexes.
        await service.ReplaceAsync(0, oldBuild, kills: true);
        await ServesBesideTheOldBuildAsync(1);
        await service.ReplaceAsync(1, oldBuild);
        await service.UntilAsync("most rows lack their keys", 1, now => now.DirtyRows > Indexes * 21_000);

        await DeployAsync(2);
        await DeployAsync(1);
        await service.ReplaceAsync(0, newBuild);
        await service.UntilAsync("the last node serves", 0, now => now is { Audits: >= 2, Refusals: >= 20 });

        service.EndWrites();
        await service.UntilAsync("all rows are clean", 0, now => now is { FilledIndexes: Indexes, DirtyRows: 0 });
        foreach (int node in Service.Nodes)
        {
            long audits = service[node].Audits;
            await service.UntilAsync("the final audit", node, now => now.Audits > audits + 1);
        }

        foreach (int node in Service.Nodes)
            await service.StopAsync(node);

        async Task DeployAsync(int node)
        {
            await service.ReplaceAsync(node, newBuild);
            await ServesBesideTheOldBuildAsync(node);
        }

        // The counters show that the program's checks have met the cases for which they exist.
        async Task ServesBesideTheOldBuildAsync(int node)
        {
            await service.UntilAsync("the indexes are filled", node, now => now.FilledIndexes == Indexes);
            Status before = service[node];
            await service.UntilAsync("both builds write", node, now => now.DirtyAudits >= before.DirtyAudits + 2
                && now.FoundDuplicates > before.FoundDuplicates
                && now.Refusals >= before.Refusals + 20
                && now.CheckedClaims >= before.CheckedClaims + 20);
        }
    }

    private static async Task<string> BuildAsync(TemporaryDirectory sources, string program)
    {
        await StoreProgramTests.WriteProjectAsync(sources, program);
        await DotNetCli.RunInSourcesAsync(sources.Path, "dotnet", "build", "-c", "Release", "-o", "built");
        return Path.Combine(sources["built"], "Shop.dll");
    }

    /// <summary>What a process has last reported. The counters begin with that process.</summary>
    /// <param name="Writes">Its acknowledged writes.</param>
    /// <param name="Refusals">Its writes that the unique index has refused.</param>
    /// <param name="Audits">Its comparisons of all queries with a scan.</param>
    /// <param name="DirtyAudits">The audits that have met rows without index keys.</param>
    /// <param name="FoundDuplicates">The duplicates that the audits have met.</param>
    /// <param name="CheckedClaims">The commits of any new build that it has checked for a new duplicate.</param>
    /// <param name="Voters">The voters of the cluster.</param>
    /// <param name="FilledIndexes">The indexes that are filled.</param>
    /// <param name="DirtyRows">The rows that lack their keys, summed over the indexes.</param>
    private sealed record Status(
        long Writes = 0, long Refusals = 0, long Audits = 0, long DirtyAudits = 0, long FoundDuplicates = 0,
        long CheckedClaims = 0, int Voters = 0, int FilledIndexes = 0, long DirtyRows = 0);

    private sealed class Service : IDisposable
    {
        public static readonly int[] Nodes = [0, 1, 2];

        private readonly TemporaryDirectory _data = new();
        private readonly string[] _members = TestCluster.FreeAddresses(Nodes.Length);
        private readonly ConcurrentDictionary<int, Status> _statuses = [];
        private readonly ConcurrentQueue<string> _errors = [];
        private readonly ExternalProcess[] _processes;

        public Service(string build) => _processes = [.. Nodes.Select(node => Start(node, build))];

        public Status this[int node] => _statuses[node];

        public async Task ReplaceAsync(int node, string build, bool kills = false)
        {
            await StopAsync(node, kills);
            _processes[node].Dispose();
            _processes[node] = Start(node, build);
            await UntilAsync("a restarted node writes", node, now => now.Writes > 100);
        }

        public async Task StopAsync(int node, bool kills = false)
        {
            if (kills)
                _processes[node].Kill();
            else
                _processes[node].StandardInput.Close();

            await _processes[node].WaitForExitAsync().WaitAsync(TimeSpan.FromMinutes(1));
            Assert.That(_errors, Is.Empty, () => string.Join('\n', _errors));
            Assert.That(kills || _processes[node].ExitCode == 0, $"Node {node} has failed.");
        }

        public void EndWrites() => Array.ForEach(_processes, process => process.StandardInput.WriteLine());

        public async Task UntilAsync(string step, int node, Func<Status, bool> isDone)
        {
            await TestCluster.UntilAsync(() => !_errors.IsEmpty || isDone(this[node]), seconds: 60,
                () => $"Node {node} waits in vain until {step}:\n{string.Join('\n', _statuses)}");
            if (!_errors.IsEmpty) // the rest of the message precedes the exit
            {
                await Task.WhenAny(_processes.Select(process => process.WaitForExitAsync()))
                    .EndsWithinAsync(TimeSpan.FromSeconds(5));
            }

            Assert.That(_errors, Is.Empty, () => $"Before {step}:\n{string.Join('\n', _errors)}");
            TestContext.Out.WriteLine($"{DateTime.UtcNow:mm:ss.f} {step}, at node {node}: {this[node]}");
        }

        public void Dispose()
        {
            Array.ForEach(_processes, process => process.Dispose());
            _data.Dispose();
        }

        private ExternalProcess Start(int node, string build)
        {
            _statuses[node] = new Status();
            ExternalProcess process = ExternalProcess.StartPiped(
                new("dotnet", [build, _data[$"{node}"], _members[node], .. _members]));
            process.OutputDataReceived += (_, line) =>
            {
                if (line.Data is [.., '}']) // a kill may cut the last line
                    _statuses[node] = JsonSerializer.Deserialize<Status>(line.Data, JsonSerializerOptions.Web)!;
            };
            process.ErrorDataReceived += (_, line) =>
            {
                if (line.Data is not null)
                    _errors.Enqueue($"node {node}: {line.Data}");
            };
            process.BeginOutputReadLine();
            process.BeginErrorReadLine();
            return process;
        }
    }
}
