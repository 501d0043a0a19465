using System.Collections.Concurrent;
using System.Diagnostics;
using Raft.Core.Tests.Packages;

namespace Redis.Server.Tests.ClientPackage;

/// <summary>
/// The program in the folder User. It is built outside the checkout, with the package from a local feed, once for each
/// version of StackExchange.Redis.
/// </summary>
internal sealed class PackageUser : IDisposable
{
    public const string Version2 = "2.8.41";
    public const string Version3 = "3.6.0";

    private static readonly string Sources = SourceTree.PathOf("Redis.Server.Tests", "Long", "ClientPackage", "User");

    private readonly DotNetCli _cli = new();
    private readonly ConcurrentDictionary<string, Lazy<Task>> _builds = new();

    /// <summary>The names of the cases in one of the program's classes.</summary>
    public static IEnumerable<string> CasesOf(string type, string version)
    {
        bool applies = true;
        foreach (string line in File.ReadLines(Path.Combine(Sources, $"{type}.cs")))
        {
            applies = line switch
            {
                "#if VERSION_3" => version == Version3,
                "#endif" => true,
                _ => applies,
            };
            if (applies && line.StartsWith("    public static ", StringComparison.Ordinal))
                yield return line.Split('(')[0].Split(' ')[^1];
        }
    }

    public Task PackAsync() => DotNetCli.RunInSourcesAsync(SourceTree.Root, "dotnet", "pack", "Redis.Server/InProcess",
        "--no-build", "-c", DotNetCli.Configuration, "-o", _cli["feed"], $"-p:NuspecOutputPath={_cli["manifests"]}/");

    /// <summary>Builds the program if need be, and returns its command.</summary>
    public async Task<ProcessStartInfo> CommandAsync(string version, string argument, IEnumerable<TestNode> nodes)
    {
        await _builds.GetOrAdd(version, _ => new Lazy<Task>(() => BuildAsync(version))).Value;
        return new ProcessStartInfo("dotnet", [_cli[version, "built", "User.dll"], argument])
        {
            WorkingDirectory = _cli[version, "built"],
            Environment = { ["NODES"] = string.Join(',', nodes.Select(node => node.Address)) },
        };
    }

    public void Dispose() => _cli.Dispose();

    private async Task BuildAsync(string version)
    {
        Directory.CreateDirectory(_cli[version]);
        foreach (string file in Directory.GetFiles(Sources))
            File.Copy(file, _cli[version, Path.GetFileName(file)]);

        await File.WriteAllTextAsync(_cli[version, "Directory.Build.props"],
            $"<Project><PropertyGroup><LibraryVersion>{version}</LibraryVersion></PropertyGroup></Project>");
        await File.WriteAllTextAsync(_cli[version, "nuget.config"],
            """<configuration><packageSources><add key="ours" value="../feed" /></packageSources></configuration>""");

        // The exact version keeps out a published one.
        const string Name = "RedisOnRaft.StackExchange.Redis";
        string package = Directory.GetFiles(_cli["feed"]).Single();
        string packed = Path.GetFileNameWithoutExtension(package)[(Name.Length + 1)..];
        await _cli.RunAsync(version, "dotnet", "add", "package", Name, "--version", packed);
        await _cli.RunAsync(version, "dotnet", "build", "--no-restore", "--disable-build-servers", "-o", "built");
    }
}
