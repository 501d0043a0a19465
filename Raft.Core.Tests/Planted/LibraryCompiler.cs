using System.Text.Json;

namespace Raft.Core.Tests.Planted;

/// <summary>
/// Compiles one project of the <see cref="SourceCopy"/> with a bug. It gives the compiler's server the arguments of a
/// normal build, with the changed files in place of their originals. So several bugs can be compiled at once.
/// </summary>
internal sealed class LibraryCompiler(string project, string compiler, IReadOnlyList<string> arguments)
{
    private const string BuildOptions =
        "-p:TreatWarningsAsErrors=false -p:RunAnalyzers=false -p:GenerateDocumentationFile=false";

    // Options of a design-time build, which returns the compiler's arguments without compiling, even if nothing
    // changed. Without PrepareResources the arguments lack the server's embedded files.
    private const string QueryOptions =
        "-t:PrepareResources,Compile -p:NonExistentFile=none -p:SkipCompilerExecution=true -p:ProvideCommandLineArgs=true -getItem:CscCommandLineArgs -getProperty:RoslynTargetsPath";

    private static readonly string[] OutputOptions = ["/out:", "/refout:", "/doc:", "/debug", "/embed", "/sourcelink:"];

    /// <summary>Builds a project without a bug, and asks for the arguments of its compiler.</summary>
    public static LibraryCompiler Create(string project)
    {
        if (Check(project) is { } failure)
            throw new InvalidOperationException(failure);

        (int code, string answer) = Build(project, QueryOptions);
        if (code != 0)
            throw new InvalidOperationException(answer);

        using JsonDocument document = JsonDocument.Parse(answer);
        string roslyn = document.RootElement.GetProperty("Properties").GetProperty("RoslynTargetsPath").GetString()!;
        JsonElement items = document.RootElement.GetProperty("Items").GetProperty("CscCommandLineArgs");
        return new LibraryCompiler(project, Path.Combine(roslyn, "bincore", "csc.dll"),
            [.. items.EnumerateArray().Select(item => item.GetProperty("Identity").GetString()!)]);
    }

    /// <summary>Builds a project with its references. Returns the output on failure, otherwise null.</summary>
    public static string? Check(string project) => Failure(Build(project, "-m:1"));

    /// <summary>Compiles the library into a folder. Returns the output on failure, otherwise null.</summary>
    public string? Compile(PlantedBug bug, string destination)
    {
        List<string> line = [.. arguments.Where(argument => !IsOutputOption(argument))];
        foreach (SourceChange change in bug.Changes.Where(change => change.Project == project).DistinctBy(c => c.File))
        {
            if (!line.Remove(Path.GetRelativePath(project, change.File)))
                return $"{change.File} is not compiled into {project}";

            string changed = Path.Combine(destination, change.File.Replace('/', '.'));
            File.WriteAllText(changed, bug.ReadChanged(change.File));
            line.Add(changed);
        }

        // Redis.Server/Engine builds Redis.Server.Engine.dll.
        string library = Path.Combine(destination, $"{project.Replace('/', '.')}.dll");
        return Failure(ChildProcess.Run("dotnet", ["exec", compiler, "/shared", $"/out:{library}", .. line],
            Path.Combine(SourceCopy.Folder, project)));
    }

    private static bool IsOutputOption(string argument) =>
        OutputOptions.Any(option => argument.StartsWith(option, StringComparison.Ordinal));

    private static string? Failure((int Code, string Output) ended) => ended.Code == 0 ? null : ended.Output;

    private static (int Code, string Output) Build(string project, string options) => ChildProcess.Run(
        "dotnet", $"build {project} -c Release --nologo -v q {BuildOptions} {options}".Split(' '), SourceCopy.Folder);
}
