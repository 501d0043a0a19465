using System.Diagnostics;

namespace Redis.Server.Tests.Applications;

/// <summary>
/// The program in the folder Frameworks. It is built when a test first needs it, so that its many packages do not slow
/// down the solution's restore and build.
/// </summary>
internal static class FrameworkProgram
{
    private static readonly TimeSpan BuildTimeout = TimeSpan.FromMinutes(10);
    private static readonly Lazy<Task<string>> Built = new(BuildAsync);

    public static Task<string> PathAsync() => Built.Value;

    public static async Task<Application> StartAsync(string framework, string connection) =>
        await ApplicationScript.StartAsync(
            framework, "dotnet", await Built.Value, framework, connection, $"{LoopbackPorts.Next()}");

    private static async Task<string> BuildAsync()
    {
        string artifacts = SourceTree.PathOf("artifacts", "frameworks");
        ProcessStartInfo start = new("dotnet",
        [
            "build", SourceTree.PathOf("Redis.Server.Tests", "Long", "Applications", "Frameworks"), "-c", "Release",
            "--artifacts-path", artifacts, "--disable-build-servers",
        ]);
        (int code, string output) = await ExternalProcess.RunAsync(start, BuildTimeout);
        return code == 0 ? Path.Combine(artifacts, "bin", "Frameworks", "release", "Frameworks.dll")
            : throw new InvalidOperationException($"The build of Frameworks failed:\n{output}");
    }
}
