using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net.Sockets;
using NUnit.Framework;

namespace Redis.Server.Tests.Harness;

/// <summary>Which real server replies are compared with.</summary>
internal enum OracleRelease
{
    /// <summary>The server on the PATH, whose files we write, and whose replies old logs get.</summary>
    Redis70,

    /// <summary>
    /// The release whose behaviour this server follows. <see cref="OracleServer.NewestVariable"/> gives its path.
    /// </summary>
    Redis88,
}

/// <summary>
/// A real redis-server on a free loopback port. Concurrent fixtures get one each, so a test finds it as the previous
/// test left it. If none is installed the tests are skipped.
/// </summary>
internal sealed class OracleServer
{
    /// <summary>The environment variable with the path of a redis-server 8.8.</summary>
    public const string NewestVariable = "REDIS8_SERVER";

    // Keyed by the thread that runs the fixture.
    private static readonly ConcurrentDictionary<(string, OracleRelease), OracleServer> Running = [];

    private readonly string _directory = Directory.CreateTempSubdirectory("oracle").FullName;
    private readonly int _port = LoopbackPorts.Next();
    private readonly Process _process;

    private OracleServer(string executable)
    {
        ProcessStartInfo start = new(executable)
        {
            ArgumentList =
            {
                "--port", $"{_port}", "--bind", "127.0.0.1", "--dir", _directory, "--save", "", "--appendonly", "no",
                "--enable-debug-command", "yes", "--logfile", "redis.log",
            },
            RedirectStandardOutput = true,
        };
        _process = ExternalProcess.Start(start);
    }

    /// <summary>The loopback port of Redis 8.8.</summary>
    public static int Port => PortOf(OracleRelease.Redis88);

    /// <summary>A new connection that speaks RESP <paramref name="version"/>.</summary>
    public static OracleConnection Connect(int version, OracleRelease release = OracleRelease.Redis88) =>
        new(PortOf(release), version);

    /// <summary>Stops all servers that were started.</summary>
    public static void StopAll()
    {
        foreach (OracleServer server in Running.Values)
            server.Stop();
    }

    /// <summary>The port of a server of that release, which is started on first use.</summary>
    public static int PortOf(OracleRelease release) => Running.GetOrAdd(
        (TestContext.CurrentContext.WorkerId ?? "", release), static key => Start(key.Item2))._port;

    private static OracleServer Start(OracleRelease release)
    {
        bool isNewest = release == OracleRelease.Redis88;
        string? executable = isNewest
            ? Environment.GetEnvironmentVariable(NewestVariable) : InstalledProgram.Find("redis-server");
        if (isNewest && !File.Exists(executable))
            Assert.Ignore($"{NewestVariable} does not name a redis-server 8.8: nothing to compare with.");
        if (executable == null)
            Assert.Ignore("redis-server is not installed: nothing to compare with.");

        OracleServer server = new(executable!);
        try
        {
            server.WaitUntilReady(isNewest ? "8.8." : "7.0.");
            return server;
        }
        catch
        {
            server.Stop();
            throw;
        }
    }

    private void Stop()
    {
        _process.Dispose();
        Directory.Delete(_directory, recursive: true);
    }

    private void WaitUntilReady(string wanted)
    {
        Stopwatch waited = Stopwatch.StartNew();
        while (true)
        {
            try
            {
                using OracleConnection connection = new(_port, 2);
                // Redis deletes expired keys in the background, but only the effects of commands can be compared.
                connection.Run([new Request("DEBUG", "SET-ACTIVE-EXPIRE", "0")]);
                string version = connection.Run([new Request("INFO", "server")])[0].AsString;
                if (!version.Contains($"redis_version:{wanted}", StringComparison.Ordinal))
                    Assert.Ignore($"The redis-server that was found is not {wanted}x.");
                return;
            }
            catch (SocketException) when (waited.Elapsed < TimeSpan.FromSeconds(20))
            {
                Thread.Sleep(5);
            }
        }
    }
}
