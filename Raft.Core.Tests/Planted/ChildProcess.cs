using System.ComponentModel;
using System.Diagnostics;

namespace Raft.Core.Tests.Planted;

/// <summary>Runs a program, and kills it if it hangs.</summary>
internal static class ChildProcess
{
    /// <summary>
    /// Processor time after which a program counts as hung. Elapsed time would mistake a busy machine for a loop.
    /// </summary>
    private static readonly TimeSpan ProcessorTimeLimit = TimeSpan.FromMinutes(5);

    /// <summary>A limit on elapsed time, because a deadlocked program uses no processor time.</summary>
    private static readonly TimeSpan LongestWait = TimeSpan.FromMinutes(20);

    /// <summary>Returns the exit code (-1 if the program was killed) and the output.</summary>
    /// <param name="program">What to start.</param>
    /// <param name="arguments">The program's arguments.</param>
    /// <param name="folder">The working directory.</param>
    /// <param name="maxWait">The limit on elapsed time, if the program is known to be quick.</param>
    public static (int Code, string Output) Run(
        string program, IEnumerable<string> arguments, string folder, TimeSpan? maxWait = null)
    {
        using Process process = ExternalProcess.Start(
            new ProcessStartInfo(program, arguments) { RedirectStandardOutput = true, WorkingDirectory = folder })!;
        Task<string> output = process.StandardOutput.ReadToEndAsync();
        Stopwatch watch = Stopwatch.StartNew();
        while (!process.WaitForExit(TimeSpan.FromSeconds(1)))
        {
            if (ProcessorTimeOf(process) > ProcessorTimeLimit || watch.Elapsed > (maxWait ?? LongestWait))
            {
                process.Kill(entireProcessTree: true);
                process.WaitForExit(); // its files are replaced next
                return (-1, "stopped: out of time");
            }
        }

        process.WaitForExit();
        return (process.ExitCode, output.Result);
    }

    private static TimeSpan ProcessorTimeOf(Process process)
    {
        try
        {
            return process.TotalProcessorTime;
        }
        catch (Exception exception) when (exception is InvalidOperationException or Win32Exception)
        {
            return TimeSpan.Zero; // it has just ended
        }
    }
}
