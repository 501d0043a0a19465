using System.Diagnostics;

namespace Redis.Server.Tests.Harness;

/// <summary>External programs that tests use if they are installed.</summary>
internal static class InstalledProgram
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(60);

    /// <summary>The program's path, or null.</summary>
    public static string? Find(string name)
    {
        TestStage.RequireLong($"uses {name}");
        return (Environment.GetEnvironmentVariable("PATH") ?? "").Split(Path.PathSeparator)
            .Select(directory => Path.Combine(directory, name))
            .FirstOrDefault(File.Exists);
    }

    /// <summary>Runs a program to completion and returns its two output streams, concatenated.</summary>
    public static Task<(int Code, string Output)> RunAsync(string program, params string[] arguments) =>
        RunAsync(new ProcessStartInfo(program, arguments));

    /// <summary>Runs a program to completion with its own environment or working directory.</summary>
    public static async Task<(int Code, string Output)> RunAsync(ProcessStartInfo start)
    {
        start.RedirectStandardOutput = true;
        start.RedirectStandardError = true;
        using Process process = Process.Start(start)!;
        return await EndAsync(process, Limit);
    }

    /// <summary>
    /// Waits for a program with redirected output to exit, and returns its two output streams, concatenated. Kills it
    /// on timeout.
    /// </summary>
    public static async Task<(int Code, string Output)> EndAsync(Process process, TimeSpan within)
    {
        using CancellationTokenSource limit = new(within);
        Task<string> output = process.StandardOutput.ReadToEndAsync(limit.Token);
        Task<string> errors = process.StandardError.ReadToEndAsync(limit.Token);
        try
        {
            await process.WaitForExitAsync(limit.Token);
        }
        catch (OperationCanceledException)
        {
            process.Kill(entireProcessTree: true);
            throw;
        }

        string printed = await output + await errors;
        return (process.ExitCode, printed.Replace(Environment.NewLine, "\n", StringComparison.Ordinal));
    }
}
