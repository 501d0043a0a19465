using System.Globalization;
using System.Runtime.InteropServices;
using Redis.Server.Frontend.Configuration;

namespace Benchmarks.Measuring;

/// <summary>The machine and build details that are recorded with every result.</summary>
internal static class BenchmarkEnvironment
{
    public static object Now() => new
    {
        time = DateTime.UtcNow.ToString("u", CultureInfo.InvariantCulture),
        version = ServerVersion.Text,
        commit = ServerVersion.GitSha1,
        os = RuntimeInformation.OSDescription,
        cores = Environment.ProcessorCount,
        runtime = RuntimeInformation.FrameworkDescription,
    };
}
