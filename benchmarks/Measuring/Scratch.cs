using System.ComponentModel;

namespace Benchmarks.Measuring;

/// <summary>
/// A benchmark's data directory. It is on the disk of the sources, because /tmp may be in memory, where fsync is free.
/// </summary>
internal static class Scratch
{
    /// <summary>
    /// Runs a benchmark in a directory that is deleted afterwards. Failures are printed without a stack trace.
    /// </summary>
    /// <returns>The exit code.</returns>
    public static int Use(string name, Func<string, int> benchmark)
    {
        string directory = Path.GetFullPath(Path.Combine("artifacts", $"{name}-{Environment.ProcessId}"));
        using StealTimeMonitor monitor = new();
        try
        {
            return benchmark(directory);
        }
        catch (Exception e) when (e is IOException or Win32Exception or HttpRequestException)
        {
            Console.Error.WriteLine(e.Message);
            return 1;
        }
        finally
        {
            if (Directory.Exists(directory))
                Directory.Delete(directory, recursive: true);
        }
    }
}
