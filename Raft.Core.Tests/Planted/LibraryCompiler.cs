using System.Text.Json;

namespace Raft.Core.Tests.Planted;

/// <summary>
/// Compiles a library of the copied source repeatedly. The first build is a normal one. Later ones call the compiler
/// directly with the same arguments, which takes a third of the time.
/// </summary>
internal sealed class LibraryCompiler(string source, string project, string destination)
{
    private const string BuildOptions =
        "-p:TreatWarningsAsErrors=false -p:RunAnalyzers=false -p:GenerateDocumentationFile=false";

    // Options of a design-time build, which returns the compiler's arguments without compiling, even if nothing
    // changed. Without PrepareResources the arguments lack the server's embedded files.
    private const string QueryOptions =
        "-t:PrepareResources,Compile -p:NonExistentFile=none -p:SkipCompilerExecution=true -p:ProvideCommandLineArgs=true -getItem:CscCommandLineArgs -getProperty:RoslynTargetsPath";

    private IReadOnlyList<string>? _compilation;

    private string Folder => Path.Combine(source, project);

    // Redis.Server/Engine builds Redis.Server.Engine.dll.
    private string FileName => $"{project.Replace('/', '.')}.dll";

    /// <summary>Compiles the library. Returns the output on failure, otherwise null.</summary>
    public string? Compile()
    {
        string? failure = _compilation is null
            ? BuildFirst() : Failure(ChildProcess.Run("dotnet", _compilation, Folder));
        if (failure is null)
        {
            File.Copy(Path.Combine(Folder, "obj", "Release", "net10.0", FileName), Path.Combine(destination, FileName),
                overwrite: true);
        }

        return failure;
    }

    /// <summary>Builds a project with its references. Returns the output on failure, otherwise null.</summary>
    public static string? Check(string source, string project) => Failure(Build(source, project, "-m:1"));

    private static string? Failure((int Code, string Output) ended) => ended.Code == 0 ? null : ended.Output;

    private string? BuildFirst()
    {
        Directory.CreateDirectory(destination);
        if (Check(source, project) is { } failure)
            return failure;
        (int code, string answer) = Build(source, project, QueryOptions);
        if (code != 0)
            return answer;
        using JsonDocument document = JsonDocument.Parse(answer);
        string compiler = Path.Combine(
            document.RootElement.GetProperty("Properties").GetProperty("RoslynTargetsPath").GetString()!, "bincore",
            "csc.dll");
        JsonElement arguments = document.RootElement.GetProperty("Items").GetProperty("CscCommandLineArgs");
        _compilation = ["exec", compiler,
            .. arguments.EnumerateArray().Select(a => a.GetProperty("Identity").GetString()!)];
        return null;
    }

    private static (int Code, string Output) Build(string source, string project, string options) =>
        ChildProcess.Run(
            "dotnet", $"build {project} -c Release --nologo -v q {BuildOptions} {options}".Split(' ',
                StringSplitOptions.RemoveEmptyEntries), source);
}
