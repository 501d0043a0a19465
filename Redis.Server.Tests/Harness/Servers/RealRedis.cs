using System.Diagnostics;
using NUnit.Framework;

namespace Redis.Server.Tests.Harness;

/// <summary>A redis-server or valkey-server for one test, on its own port.</summary>
internal sealed class RealRedis : IDisposable
{
    public const string RedisServer = "redis-server";
    public const string Valkey = "valkey-server";

    /// <summary>A redis-server 6.2, whose path is in this environment variable.</summary>
    public const string Redis6 = "REDIS6_SERVER";

    /// <summary>A redis-server 8.8, whose path is in this environment variable.</summary>
    public const string Redis8 = "REDIS8_SERVER";

    private readonly string _directory = System.IO.Directory.CreateTempSubdirectory("redis").FullName;
    private readonly Process _process;

    private readonly ClientProfile _profile;

    private RealRedis(string executable, int port, ClientProfile profile, string[] options, string[]? file)
    {
        (Port, _profile) = (port, profile);
        if (file is not null)
            File.WriteAllLines(ConfigurationFile, file);

        ProcessStartInfo start = new(
            executable,
            [.. file is null ? (string[])[] : [ConfigurationFile],
                .. profile.Authority is null ? (string[])["--port"] : ["--port", "0", "--tls-port"], $"{port}",
                "--bind", "127.0.0.1", "--dir", _directory, "--save", "", "--logfile", "redis.log",
                "--repl-backlog-size", "64mb", "--repl-diskless-sync-delay", "0", .. options])
        {
            RedirectStandardOutput = true,
        };
        _process = ExternalProcess.Start(start);
    }

    public int Port { get; }

    public string Address => $"127.0.0.1:{Port}";

    /// <summary>It exists only after <see cref="StartWithFileAsync"/>.</summary>
    public string ConfigurationFile => Path.Combine(_directory, "redis.conf");

    /// <summary>Its working directory.</summary>
    public string Directory => _directory;

    /// <summary>What it has logged.</summary>
    public string Log => File.ReadAllText(Path.Combine(_directory, "redis.log"));

    /// <summary>The path of its RDB file.</summary>
    public string SavedFile => Path.Combine(_directory, "dump.rdb");

    /// <summary>The redis-server on the PATH. The test is skipped unless that is Redis 7.0.</summary>
    public static async Task<string> RequireOnPathAsync()
    {
        string? executable = InstalledProgram.Find(RedisServer);
        if (executable is null)
            Assert.Ignore("redis-server is not installed");

        (_, string version) = await ExternalProcess.RunAsync(executable!, "--version");
        if (!version.StartsWith("Redis server v=7.0.", StringComparison.Ordinal))
            Assert.Ignore($"The test needs Redis 7.0, but the redis-server on the PATH is: {version.Trim()}");

        return executable!;
    }

    /// <summary>Starts a server. If none is installed the test is skipped.</summary>
    public static Task<RealRedis> StartAsync(params string[] options) => StartAsync(ClientProfile.Plain, options);

    /// <summary>Starts a server, with TLS settings and credentials for the test's own connections.</summary>
    public static Task<RealRedis> StartAsync(ClientProfile profile, params string[] options) =>
        StartAsync(RedisServer, profile, options);

    /// <summary>Starts a compatible server such as <see cref="Valkey"/>.</summary>
    public static Task<RealRedis> StartAsync(string program, ClientProfile profile, params string[] options) =>
        StartWithFileAsync(program, profile, file: null, options);

    /// <summary>Starts a server whose configuration file has these lines.</summary>
    public static async Task<RealRedis> StartWithFileAsync(
        string program, ClientProfile profile, string[]? file, params string[] options)
    {
        string? executable = program == RedisServer ? await RequireOnPathAsync()
            : InstalledProgram.Find(Environment.GetEnvironmentVariable(program) ?? program);
        if (executable is null)
            Assert.Ignore($"{program} is not installed");

        RealRedis redis = new(executable!, LoopbackPorts.Next(), profile, options, file);
        await Eventually.TrueAsync("redis-server", async () =>
        {
            try
            {
                using TestClient client = await redis.ConnectAsync();
                return (await client.CallAsync("PING")).Kind is '+' or '-';
            }
            catch (Exception exception) when (exception is System.Net.Sockets.SocketException or IOException)
            {
                return false;
            }
        });
        return redis;
    }

    public Task<TestClient> ConnectAsync() => _profile == ClientProfile.Plain ? TestClient.ConnectAsync(Port)
        : TestClient.ConnectAsync(Port, _profile);

    public async Task<string> AskAsync(params string[] words)
    {
        using TestClient client = await ConnectAsync();
        return await client.AskAsync(words);
    }

    /// <summary>Runs command lines, none of which may fail.</summary>
    public async Task RunAsync(string[] lines)
    {
        using TestClient client = await ConnectAsync();
        foreach (string line in lines)
        {
            await client.SendAsync(TestClient.Encode(Request.Parse(line)));
            Assert.That((await client.ReadAsync()).Kind, Is.Not.EqualTo('-'), line);
        }
    }

    /// <summary>A field of INFO.</summary>
    public async Task<string> InfoAsync(string field)
    {
        using TestClient client = await ConnectAsync();
        return await InfoField.ReadAsync(client, field);
    }

    /// <summary>
    /// Waits until one replica has everything written so far. WAIT covers only the connection's own writes.
    /// </summary>
    public Task WaitForReplicaAsync() => Eventually.TrueAsync("the replica to have everything", async () =>
    {
        using TestClient client = await ConnectAsync();
        // Twice: a write before the first replica has no offset, so WAIT would count a replica that is still loading.
        for (int time = 0; time < 2; time++)
        {
            await client.AskAsync("SET", "followed", "1");
            if (await client.AskAsync("WAIT", "1", "1000") is ":0")
                return false;
        }

        return true;
    });

    public void Kill()
    {
        _process.Kill();
        _process.WaitForExit();
    }

    public void Dispose()
    {
        _process.Dispose();
        System.IO.Directory.Delete(_directory, recursive: true);
    }
}
