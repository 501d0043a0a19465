using System.Security.Cryptography;
using System.Text;
using Raft.Core.Tests.Packages;
using Raft.Storage;

namespace Raft.Core.Tests.Embedding;

/// <summary>
/// Builds a program with an earlier release of the library, from the repository's history and with that release's
/// runtime, and keeps it for the next run.
/// </summary>
internal static class EarlierProgram
{
    private const string Project = """
        <Project Sdk="Microsoft.NET.Sdk">
          <PropertyGroup><OutputType>Exe</OutputType></PropertyGroup>
          <ItemGroup>
            <ProjectReference Include="../Raft.Storage/Raft.Storage.csproj" />
          </ItemGroup>
        </Project>
        """;

    public static string WithCurrentAssemblies(string program, string directory)
    {
        Directory.CreateDirectory(directory);
        foreach (string file in (string[])
            [program, typeof(RaftNode).Assembly.Location, typeof(RaftServer).Assembly.Location])
        {
            File.Copy(file, Path.Combine(directory, Path.GetFileName(file)));
        }

        string copy = Path.Combine(directory, Path.GetFileName(program));
        File.WriteAllText(Path.ChangeExtension(copy, "runtimeconfig.json"), $$"""
            { "runtimeOptions": { "framework": { "name": "Microsoft.NETCore.App", "version": "{{Environment.Version}}" } } }
            """);
        return copy;
    }

    public static async Task<string> BuildAsync(string commit, string code)
    {
        string source = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(code)))[..8];
        string name = $"{commit}-counter-{source}";
        string directory = Path.Combine(SourceTree.Root, "artifacts", "releases", name);
        string program = Path.Combine(directory, "published", "counter.dll");
        if (File.Exists(program))
            return program;

        await GitHistory.ExtractAsync(commit, directory);
        Directory.CreateDirectory(Path.Combine(directory, "counter"));
        await File.WriteAllTextAsync(Path.Combine(directory, "counter", "Program.cs"), code);
        await File.WriteAllTextAsync(Path.Combine(directory, "counter", "counter.csproj"), Project);
        await DotNetCli.PublishWithOwnRuntimeAsync(directory, "counter", Path.GetDirectoryName(program)!);
        return program;
    }
}
