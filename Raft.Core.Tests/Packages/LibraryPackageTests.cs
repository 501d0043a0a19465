using System.IO.Compression;
using System.Text.Json;
using System.Xml.Linq;
using Embedding;
using NUnit.Framework;

namespace Raft.Core.Tests.Packages;

/// <summary>The manual's first examples, built from the packages alone and without a network.</summary>
[Category("Long")]
public sealed class LibraryPackageTests
{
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
    public async Task TheCounter_LosesNothing_WhenANodeIsKilled()
    {
        await _cli.RunAsync(".", "dotnet", "new", "console", "-o", "counter", "--no-restore");
        await _cli.RunAsync("counter", "dotnet", "add", "package", "Raft.Storage");
        File.Copy(Path.Combine(SourceTree.Root, "docs", "examples", "NetworkCounter", "NetworkCounter.cs"),
            _cli["counter", "Program.cs"], overwrite: true);
        await _cli.RunAsync("counter", "dotnet", "build", "--output", "built");

        string program = _cli["counter", "built", "counter.dll"];
        Assert.That(
            () => CounterProcesses.Check("dotnet", [program], TestCluster.FreeAddresses(3), _cli["counter"]),
            Throws.Nothing);
    }

    [Test]
    public async Task TheJob_MovesToAnotherReplica_WhenItsOwnIsKilled()
    {
        await _cli.RunAsync(".", "dotnet", "new", "web", "-o", "job", "--no-restore");
        await _cli.RunAsync("job", "dotnet", "add", "package", "Raft.Storage");
        string readme = await File.ReadAllTextAsync(Path.Combine(SourceTree.Root, "Raft.Storage", "README.md"));
        await File.WriteAllTextAsync(_cli["job", "Program.cs"], readme.Split("```csharp")[1].Split("```")[0]);
        await _cli.RunAsync("job", "dotnet", "build", "--output", "built");

        string[] command = ["dotnet", _cli["job", "built", "job.dll"]];
        Assert.That(
            () => HostedProcesses.CheckElection(command, TestCluster.FreeAddresses(3), _cli["job"]), Throws.Nothing);
    }

    /// <summary>NuGet takes a package with an asset for any framework as compatible with all of them.</summary>
    [TestCase("Raft.Core")]
    [TestCase("Raft.Storage")]
    public void APackage_HasAssetsOnlyForItsFramework(string name)
    {
        using ZipArchive package = OpenPackage(name);
        IEnumerable<string> assets = package.Entries.Select(entry => entry.FullName)
            .Where(path => path.Split('/')[0] is "lib" or "build" or "buildTransitive" or "contentFiles");

        Assert.That(assets, Is.Not.Empty.And.All.Contains("/net10.0/"));
    }

    /// <summary>A project that references an earlier patch than a package demands fails with NU1605.</summary>
    [Test]
    public void TheDependencies_NeedNoPatchRelease()
    {
        using ZipArchive package = OpenPackage("Raft.Storage");
        using Stream manifest = package.GetEntry("Raft.Storage.nuspec")!.Open();
        IEnumerable<string> versions = XDocument.Load(manifest).Descendants()
            .Where(element => element.Name.LocalName == "dependency" && element.Attribute("id")!.Value != "Raft.Core")
            .Select(element => element.Attribute("version")!.Value);

        Assert.That(versions, Is.Not.Empty.And.All.EqualTo("10.0.0"));
    }

    private ZipArchive OpenPackage(string name) =>
        ZipFile.OpenRead(Directory.GetFiles(_cli["packages"], $"{name}.*.nupkg").Single());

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
}
