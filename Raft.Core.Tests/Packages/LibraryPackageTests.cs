using System.Text.Json;
using Embedding;
using NUnit.Framework;

namespace Raft.Core.Tests.Packages;

/// <summary>The examples of the manual, built from the packages alone and without a network.</summary>
[Category("Long")]
public sealed class LibraryPackageTests
{
    private static readonly string Examples = Path.Combine(SourceTree.Root, "docs", "examples");

    private DotNetCli _cli = null!;

    [OneTimeSetUp]
    public async Task PackAsync()
    {
        _cli = new DotNetCli();
        await DotNetCli.RunInSourcesAsync(SourceTree.Root, "dotnet", "pack", "Raft.Storage", "--no-build",
            "-c", DotNetCli.Configuration, "-o", _cli["packages"], "-p:IsRelease=true",
            $"-p:NuGetConfig={_cli["nuget.config"]}");

        CopyDependencies(Directory.CreateDirectory(_cli["dependencies"]).FullName);
        string sources = await File.ReadAllTextAsync(_cli["nuget.config"]);
        await File.WriteAllTextAsync(_cli["nuget.config"], sources.Replace("<packageSources>",
            "<packageSources><clear /><add key=\"dependencies\" value=\"dependencies\" />", StringComparison.Ordinal));
    }

    [OneTimeTearDown]
    public void DeleteFiles() => _cli.Dispose();

    [Test]
    [Category("Nightly")]
    public async Task The_counter_loses_nothing_when_a_node_is_killed()
    {
        string program = await BuildAsync("counter", "console", await ReadExampleAsync("NetworkCounter"));
        Assert.That(
            () => CounterProcesses.Check("dotnet", [program], TestCluster.FreeAddresses(3), _cli["counter"]),
            Throws.Nothing);
    }

    [Test]
    [Category("Nightly")]
    public async Task The_configuration_service_reports_every_change_when_a_node_is_killed()
    {
        string program = await BuildAsync("configuration", "web", await ReadExampleAsync("ConfigurationService"));
        await ConfigurationProcesses.CheckAsync("dotnet", [program], TestCluster.FreeAddresses(6),
            _cli["configuration"]);
    }

    [Test]
    [Category("Nightly")]
    public async Task The_election_moves_the_work_when_the_leader_is_killed()
    {
        string[] command = ["dotnet", await BuildAsync("election", "web", await ReadExampleAsync("LeaderElection"))];
        Assert.That(
            () => HostedProcesses.CheckElection(command, TestCluster.FreeAddresses(3), _cli["election"]),
            Throws.Nothing);
    }

    [Test]
    [Category("Nightly")]
    public async Task The_scheduler_runs_its_jobs_when_the_leader_is_killed()
    {
        string[] command = ["dotnet", await BuildAsync("jobs", "web", await ReadExampleAsync("JobScheduler"))];
        Assert.That(
            () => HostedProcesses.CheckScheduler(command, TestCluster.FreeAddresses(3), _cli["jobs"]), Throws.Nothing);
    }

    [Test]
    public async Task Two_groups_on_the_port_of_kestrel_survive_a_killed_leader()
    {
        string program = await BuildAsync("sharedport", "web", await ReadExampleAsync("SharedPortService"));
        await SharedPortProcesses.CheckAsync([program], TestCluster.FreeAddresses(3), _cli["sharedport"]);
    }

    [Test]
    public async Task All_examples_compile_and_those_of_the_core_run()
    {
        const string main = """
            Console.WriteLine($"replicated: {Embedding.ReplicatedCounter.Run(TextWriter.Null)}");
            for (int start = 1; start <= 2; start++)
            {
                using Embedding.DurableCounter counter = new("data");
                counter.Add(start);
                Console.WriteLine($"durable: {counter.Value}");
            }
            """;
        string program = await BuildAsync("all", "web", main, Directory.GetFiles(Examples, "*.cs"));
        string output = await _cli.RunAsync("all", "dotnet", program);
        Assert.That(output.ReplaceLineEndings("\n"), Is.EqualTo("replicated: 55\ndurable: 1\ndurable: 3\n"));
    }

    private static Task<string> ReadExampleAsync(string name) =>
        File.ReadAllTextAsync(Path.Combine(Examples, $"{name}.cs"));

    /// <summary>Copies the third-party packages that this project's build restored, to serve as a feed.</summary>
    private static void CopyDependencies(string feed)
    {
        foreach (string project in (string[])["Raft.Storage", "Raft.Core.Tests"])
        {
            using JsonDocument assets = JsonDocument.Parse(
                File.ReadAllText(Path.Combine(SourceTree.Root, project, "obj", "project.assets.json")));
            string cache = assets.RootElement.GetProperty("packageFolders").EnumerateObject().First().Name;
            foreach (string package in assets.RootElement.GetProperty("libraries").EnumerateObject()
                .Where(library => library.Value.GetProperty("type").GetString() == "package")
                .Select(library => Path.Combine(cache, library.Value.GetProperty("path").GetString()!))
                .SelectMany(folder => Directory.GetFiles(folder, "*.nupkg")))
            {
                File.Copy(package, Path.Combine(feed, Path.GetFileName(package)), overwrite: true);
            }
        }
    }

    /// <summary>Creates and builds a project as the manual says, and returns its assembly.</summary>
    private async Task<string> BuildAsync(string name, string template, string program, params string[] otherFiles)
    {
        await _cli.RunAsync(".", "dotnet", "new", template, "-o", name, "--no-restore");
        await _cli.RunAsync(name, "dotnet", "add", "package", "Raft.Storage");
        if (otherFiles.Any(file => Path.GetFileName(file) == "SqliteCounter.cs"))
            await _cli.RunAsync(name, "dotnet", "add", "package", "Microsoft.Data.Sqlite");

        await File.WriteAllTextAsync(_cli[name, "Program.cs"], program);
        foreach (string file in otherFiles)
            File.Copy(file, _cli[name, Path.GetFileName(file)]);

        await _cli.RunAsync(name, "dotnet", "build", "--output", "built");
        return _cli[name, "built", $"{name}.dll"];
    }
}
