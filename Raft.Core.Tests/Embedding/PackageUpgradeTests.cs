using System.Diagnostics;
using Embedding;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Embedding;

/// <summary>
/// The counter example of the previous release, compiled against that release, runs on today's assemblies without being
/// compiled again. The release is built from the repository's history and kept for the next run.
/// </summary>
[Category("Long")]
public sealed class PackageUpgradeTests
{
    private const string PreviousRelease = "238df452";

    private const string Project = """
        <Project Sdk="Microsoft.NET.Sdk">
          <PropertyGroup><OutputType>Exe</OutputType></PropertyGroup>
          <ItemGroup>
            <Compile Include="../Raft.Core.Tests/Embedding/NetworkCounter.cs" />
            <ProjectReference Include="../Raft.Storage/Raft.Storage.csproj" />
          </ItemGroup>
        </Project>
        """;

    [Test]
    public async Task A_rolling_upgrade_can_be_rolled_back_until_the_last_node_is_upgraded()
    {
        using TemporaryDirectory directory = new();
        string old = await BuildPreviousAsync();
        string current = WithCurrentAssemblies(old, directory["current"]);
        string[] addresses = TestCluster.FreeAddresses(3);
        using CounterProcesses counter = new("dotnet", [old], addresses, directory.Path);
        int sum = 0;
        for (int node = 0; node < 3; node++)
            counter.Start(node);

        AddAtEachNode();
        (int, string)[] restarts = [(0, current), (1, current), (0, old), (0, current), (2, current)];
        foreach ((int node, string program) in restarts)
        {
            counter.Start(node, program);
            AddAtEachNode();
        }

        string metadata = Path.Combine(directory[$"node-{addresses[2].Split(':')[1]}"], MetadataFile.FileName);
        await TestCluster.UntilAsync(() => File.ReadAllBytes(metadata)[8] == 2);
        counter.Kill(2);
        (int exitCode, string output) = await RunAsync(directory.Path, "dotnet", old, addresses[2]);
        Assert.That(exitCode, Is.Not.Zero);
        Assert.That(output, Does.Contain("Start the newer version"));
        counter.Start(2, current);
        AddAtEachNode();

        void AddAtEachNode()
        {
            for (int node = 0; node < 3; node++)
            {
                counter.Ask(node, "", $"{sum}");
                counter.Ask(node, "1", $"{++sum}");
            }
        }
    }

    [TestCase(true, TestName = "A node of the previous release bootstraps a cluster with current nodes")]
    [TestCase(false, TestName = "A current node bootstraps a cluster with nodes of the previous release")]
    public async Task Nodes_of_both_releases_form_a_cluster(bool isFirstOld)
    {
        using TemporaryDirectory directory = new();
        string old = await BuildPreviousAsync();
        string current = WithCurrentAssemblies(old, directory["current"]);
        using CounterProcesses counter = new("dotnet", [old], TestCluster.FreeAddresses(3), directory.Path);
        for (int node = 0; node < 3; node++)
            counter.Start(node, node == 0 == isFirstOld ? old : current);

        for (int node = 0; node < 3; node++)
        {
            counter.Ask(node, "", $"{node}");
            counter.Ask(node, "1", $"{node + 1}");
        }
    }

    private static string WithCurrentAssemblies(string program, string directory)
    {
        Directory.CreateDirectory(directory);
        foreach (string file in Directory.GetFiles(Path.GetDirectoryName(program)!)
            .Concat([typeof(RaftNode).Assembly.Location, typeof(RaftServer).Assembly.Location]))
        {
            File.Copy(file, Path.Combine(directory, Path.GetFileName(file)), overwrite: true);
        }

        return Path.Combine(directory, Path.GetFileName(program));
    }

    private static async Task<string> BuildPreviousAsync()
    {
        string directory = Path.Combine(SourceTree.Root, "artifacts", "releases", $"{PreviousRelease}-counter");
        string program = Path.Combine(directory, "built", "counter.dll");
        if (File.Exists(program))
            return program;

        if (!Path.Exists(Path.Combine(SourceTree.Root, ".git")))
            Assert.Ignore("The sources are not a Git repository, so the previous release cannot be built.");

        Directory.CreateDirectory(Path.Combine(directory, "counter"));
        await File.WriteAllTextAsync(Path.Combine(directory, "counter", "counter.csproj"), Project);
        string archive = Path.Combine(directory, "sources.tar");
        string[][] commands =
        [
            ["git", "-C", SourceTree.Root, "archive", "--output", archive, PreviousRelease],
            ["tar", "-xf", archive],
            ["dotnet", "build", "counter", "-c", "Release", "-o", "built", "-p:RunAnalyzers=false", "-nodeReuse:false"],
        ];
        foreach (string[] command in commands)
        {
            (int exitCode, string output) = await RunAsync(directory, command);
            Assert.That(exitCode, Is.Zero, $"{string.Join(' ', command)}:\n{output}");
        }

        return program;
    }

    private static async Task<(int ExitCode, string Output)> RunAsync(string directory, params string[] command)
    {
        using Process process = Process.Start(new ProcessStartInfo(command[0], command[1..])
        {
            WorkingDirectory = directory,
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        })!;
        process.StandardInput.Close();
        using CancellationTokenSource limit = new(TimeSpan.FromMinutes(5));
        using CancellationTokenRegistration killing = limit.Token.Register(process.Kill);
        string[] output = await Task.WhenAll(
            process.StandardOutput.ReadToEndAsync(limit.Token), process.StandardError.ReadToEndAsync(limit.Token));
        await process.WaitForExitAsync(limit.Token);
        return (process.ExitCode, string.Concat(output));
    }
}
