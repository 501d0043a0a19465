using System.IO.Compression;
using System.Text.Json;
using System.Xml.Linq;
using Embedding;
using NUnit.Framework;

namespace Raft.Core.Tests.Packages;

/// <summary>
/// The manual's first examples, built from the packages alone and without a network.
/// Another feed has higher versions of a package with the same name.
/// </summary>
[Category("Long")]
public sealed class LibraryPackageTests
{
    private DotNetCli _cli = null!;

    [OneTimeSetUp]
    public async Task PackAsync()
    {
        _cli = new DotNetCli();
        CopyDependencies(Directory.CreateDirectory(_cli["other"]).FullName);
        AddNamesake("Raft.Storage", "0.99.0");
        AddNamesake("Raft.Storage", "99.0.0");
        AddNamesake("Raft.Storage.AspNetCore", "0.99.0");
        await File.WriteAllTextAsync(_cli["nuget.config"], """
            <configuration>
              <packageSources><clear /><add key="R&amp;D feed" value="other" /></packageSources>
            </configuration>
            """);

        await DotNetCli.RunInSourcesAsync(SourceTree.Root, "dotnet", "pack", "Raft.Storage/AspNetCore", "--no-build",
            "-c", DotNetCli.Configuration, "-o", _cli["packages"], "-p:IsRelease=true",
            $"-p:NuGetConfig={_cli["programs", "nuget.config"]}");
    }

    [OneTimeTearDown]
    public void DeleteFiles() => _cli.Dispose();

    [Test]
    public async Task TheCounter_LosesNothing_WhenANodeIsKilled()
    {
        await _cli.RunAsync("programs", "dotnet", "new", "console", "-o", "counter", "--no-restore");
        await _cli.RunAsync("programs/counter", "dotnet", "add", "package", "Raft.Storage", "--version", "0.*");
        File.Copy(Path.Combine(SourceTree.Root, "docs", "examples", "NetworkCounter", "NetworkCounter.cs"),
            _cli["programs/counter", "Program.cs"], overwrite: true);
        await _cli.RunAsync("programs/counter", "dotnet", "build", "--output", "built");

        string program = _cli["programs/counter", "built", "counter.dll"];
        Assert.That(
            () => CounterProcesses.Check("dotnet", [program], TestCluster.FreeAddresses(3), _cli["programs/counter"]),
            Throws.Nothing);
    }

    [Test]
    public async Task TheJob_MovesToAnotherReplica_WhenItsOwnIsKilled()
    {
        await _cli.RunAsync("programs", "dotnet", "new", "web", "-o", "job", "--no-restore");
        await _cli.RunAsync("programs/job", "dotnet", "add", "package", "Raft.Storage", "--version", "0.*");
        string readme = await File.ReadAllTextAsync(Path.Combine(SourceTree.Root, "Raft.Storage", "README.md"));
        await File.WriteAllTextAsync(
            _cli["programs/job", "Program.cs"], readme.Split("```csharp")[^1].Split("```")[0]);
        await _cli.RunAsync("programs/job", "dotnet", "build", "--output", "built");

        string[] command = ["dotnet", _cli["programs/job", "built", "job.dll"]];
        Assert.That(
            () => HostedProcesses.CheckElection(command, TestCluster.FreeAddresses(3), _cli["programs/job"]),
            Throws.Nothing);
    }

    /// <summary>The settings of Raft.Storage for Native AOT must reach the program too.</summary>
    [Test]
    public async Task TheTicketService_BuildsFromTheWebPackage_WhichBringsExactlyItsOwnRaftStorage()
    {
        await _cli.RunAsync("programs", "dotnet", "new", "web", "-o", "tickets", "--no-restore");
        await _cli.RunAsync(
            "programs/tickets", "dotnet", "add", "package", "Raft.Storage.AspNetCore", "--version", "0.*");
        File.Copy(Path.Combine(SourceTree.Root, "docs", "examples", "Tickets", "Tickets.cs"),
            _cli["programs/tickets", "Program.cs"], overwrite: true);
        string trimsMetadata =
            await _cli.RunAsync("programs/tickets", "dotnet", "build", "-t:Build", "-getProperty:IlcTrimMetadata");

        using ZipArchive package = OpenPackage("Raft.Storage.AspNetCore");
        using StreamReader manifest = new(package.GetEntry("Raft.Storage.AspNetCore.nuspec")!.Open());
        Assert.That(await manifest.ReadToEndAsync(), Does.Match(@"id=""Raft\.Storage"" version=""\[[\d.]+\]"""));
        Assert.That(trimsMetadata.Trim(), Is.EqualTo("false"));
    }

    /// <summary>A mapping of all names would undo what the user has mapped.</summary>
    [Test]
    public async Task AnInheritedMapping_IsOnlyExtended()
    {
        Directory.CreateDirectory(_cli["mapped"]);
        await File.WriteAllTextAsync(_cli["mapped", "nuget.config"], """
            <configuration><packageSourceMapping>
              <packageSource key="R&amp;D feed"><package pattern="Microsoft.*" /></packageSource>
            </packageSourceMapping></configuration>
            """);
        string written = _cli["mapped", "program", "nuget.config"];

        await DotNetCli.RunInSourcesAsync(SourceTree.Root, "dotnet", "msbuild", "Raft.Storage", "-t:WriteNuGetConfig",
            $"-p:NuGetConfig={written}", $"-p:PackageOutputPath={_cli["packages"]}");

        Assert.That(XDocument.Load(written).Descendants("package").Select(name => name.Attribute("pattern")!.Value),
            Is.EqualTo((string[])["Raft.Core", "Raft.Storage", "Raft.Storage.AspNetCore"]));
    }

    /// <summary>NuGet takes a package with an asset for any framework as compatible with all of them.</summary>
    [TestCase("Raft.Core")]
    [TestCase("Raft.Storage")]
    [TestCase("Raft.Storage.AspNetCore")]
    public void APackage_HasAssetsOnlyForItsFramework(string name)
    {
        using ZipArchive package = OpenPackage(name);
        IEnumerable<string> assets = package.Entries.Select(entry => entry.FullName)
            .Where(path => path.Split('/')[0] is "lib" or "build" or "buildTransitive" or "contentFiles");

        Assert.That(assets, Is.Not.Empty.And.All.Contains("/net11.0/"));
    }

    /// <summary>A project that references an earlier patch than a package demands fails with NU1605.</summary>
    [Test]
    public void TheDependencies_NeedNoPatchRelease()
    {
        using ZipArchive package = OpenPackage("Raft.Storage");
        using Stream manifest = package.GetEntry("Raft.Storage.nuspec")!.Open();
        IEnumerable<string> versions = XDocument.Load(manifest).Descendants()
            .Where(element => element.Name.LocalName == "dependency")
            .Where(element => element.Attribute("id")!.Value is not ("Raft.Core" or "Cronos")) // not a part of .NET
            .Select(element => element.Attribute("version")!.Value);

        Assert.That(versions, Is.Not.Empty.And.All.EqualTo("11.0.0"));
    }

    private void AddNamesake(string name, string version)
    {
        using ZipArchive package = ZipFile.Open(_cli["other", $"{name}.{version}.nupkg"], ZipArchiveMode.Create);
        using StreamWriter manifest = new(package.CreateEntry($"{name}.nuspec").Open());
        manifest.Write($"<package><metadata><id>{name}</id><version>{version}</version>"
            + "<authors>other</authors><description>Empty.</description></metadata></package>");
    }

    private ZipArchive OpenPackage(string name) =>
        ZipFile.OpenRead(Directory.GetFiles(_cli["packages"], $"{name}.?.*.nupkg").Single());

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
