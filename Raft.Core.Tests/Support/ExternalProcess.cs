using System.Diagnostics;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// The one way in which tests start a program. Its waits have a deadline, and disposing it kills the program with its
/// children.
/// </summary>
internal sealed class ExternalProcess : Process
{
    private static readonly TimeSpan DefaultLimit = TimeSpan.FromSeconds(60);

    private bool _isStarted;

    private ExternalProcess()
    {
    }

    /// <summary>Starts a program whose streams are redirected only as <paramref name="start"/> says.</summary>
    public static new ExternalProcess Start(ProcessStartInfo start)
    {
        ExternalProcess process = new() { StartInfo = start };
        process._isStarted = process.Start();
        return process;
    }

    /// <summary>Starts a program with pipes for all three streams. The caller must read what it prints.</summary>
    public static ExternalProcess StartPiped(ProcessStartInfo start)
    {
        start.RedirectStandardInput = start.RedirectStandardOutput = start.RedirectStandardError = true;
        return Start(start);
    }

    /// <summary>Runs a program without input, and returns as <see cref="EndAsync"/> does.</summary>
    public static async Task<(int Code, string Output)> RunAsync(ProcessStartInfo start, TimeSpan? limit = null)
    {
        using ExternalProcess process = StartPiped(start);
        process.StandardInput.Close();
        return await process.EndAsync(limit).ConfigureAwait(false);
    }

    public static Task<(int Code, string Output)> RunAsync(string program, params string[] arguments) =>
        RunAsync(new ProcessStartInfo(program, arguments));

    public static (int Code, string Output) Run(string program, params string[] arguments) =>
        RunAsync(program, arguments).GetAwaiter().GetResult();

    /// <summary>Waits for a piped program to exit. Returns its exit code, and its output and then its errors.</summary>
    /// <exception cref="TimeoutException">The limit (a minute by default) has passed and killed it.</exception>
    public async Task<(int Code, string Output)> EndAsync(TimeSpan? limit = null)
    {
        Task<string[]> printed = Task.WhenAll(StandardOutput.ReadToEndAsync(), StandardError.ReadToEndAsync());
        try
        {
            await Task.WhenAll(printed, WaitForExitAsync()).WaitAsync(limit ?? DefaultLimit).ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            Kill(entireProcessTree: true);
            throw new TimeoutException(
                $"{StartInfo.FileName} {string.Join(' ', StartInfo.ArgumentList)} has not ended.");
        }

        string output = string.Concat(await printed.ConfigureAwait(false));
        return (ExitCode, output.Replace(Environment.NewLine, "\n", StringComparison.Ordinal));
    }

    protected override void Dispose(bool disposing)
    {
        if (disposing && _isStarted && !HasExited)
        {
            Kill(entireProcessTree: true);
            WaitForExit(DefaultLimit);
        }

        _isStarted = false;
        base.Dispose(disposing);
    }
}
