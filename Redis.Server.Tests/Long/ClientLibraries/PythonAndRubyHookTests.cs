using System.Diagnostics;
using NUnit.Framework;

namespace Redis.Server.Tests.ClientLibraries;

/// <summary>
/// Runs the edge cases in the folder Hooks, which put a faulty proxy between a node and the manual's exactly_once.py or
/// exactly_once.rb. The older version of each library is the machine's, and a variable names the newer one.
/// </summary>
[Category("Long")]
[Category("Nightly")]
[TestFixture]
internal sealed class PythonAndRubyHookTests() : SharedCluster(1)
{
    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(5);

    private static string Hooks => SourceTree.PathOf("docs", "examples", "clients");

    [Test]
    public async Task ThePythonHook_PassesItsCases([Values(4, 7)] int version)
    {
        string python = File.Exists("/usr/bin/python3") ? "/usr/bin/python3" : "python3"; // Debian's has its packages
        if (InstalledProgram.Find("python3") is null
            || (await ExternalProcess.RunAsync(python, "-c", "import redis.asyncio")).Code != 0)
        {
            Assert.Ignore("redis-py is not installed (python3-redis).");
        }

        using RealRedis ordinary = await RealRedis.StartAsync();
        ProcessStartInfo start = Cases(python, "cases.py", ordinary);
        start.Environment["PYTHONPATH"] = version == 4 ? Hooks : $"{Folder("NEWER_PYTHONPATH")}:{Hooks}";
        start.Environment["PYTHONDONTWRITEBYTECODE"] = "1";
        await AssertPassesAsync(start, @"Ran [1-9]\d* tests");
    }

    [Test]
    public async Task TheRubyHook_PassesItsCases([Values(4, 5)] int version)
    {
        if (InstalledProgram.Find("ruby") is null || InstalledProgram.Find("python3") is null
            || (await ExternalProcess.RunAsync("ruby", "-e", "require 'sidekiq'; require 'minitest'")).Code != 0)
        {
            Assert.Ignore("redis-rb or Sidekiq is not installed (ruby-sidekiq).");
        }

        using RealRedis ordinary = await RealRedis.StartAsync();
        ProcessStartInfo start = Cases("ruby", "cases.rb", ordinary);
        start.Environment["RUBYLIB"] = Hooks;
        if (version == 5)
            start.Environment["GEM_PATH"] = $"{Folder("NEWER_GEM_PATH")}:"; // the colon adds the default folders
        await AssertPassesAsync(start, @"[1-9]\d* runs, .* 0 skips");
    }

    private static string Folder(string variable)
    {
        string? folder = Environment.GetEnvironmentVariable(variable);
        if (!Directory.Exists(folder))
            Assert.Ignore($"The newer library is not installed ({variable}).");
        return folder!;
    }

    private static async Task AssertPassesAsync(ProcessStartInfo start, string summary)
    {
        (int code, string output) = await ExternalProcess.RunAsync(start, Limit);
        Assert.That(code, Is.Zero, output);
        Assert.That(output, Does.Match(summary));
    }

    private ProcessStartInfo Cases(string interpreter, string script, RealRedis ordinary)
    {
        string path = SourceTree.PathOf("Redis.Server.Tests", "Long", "ClientLibraries", "Hooks", script);
        return new ProcessStartInfo(interpreter, [path, $"{Cluster.Nodes[0].Port}", $"{ordinary.Port}"]);
    }
}
