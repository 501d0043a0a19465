using System.Diagnostics;
using System.Globalization;
using System.Runtime.Versioning;
using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests.Deployment;

/// <summary>
/// The image's target standalone, as .ci/image.sh builds it, against what the images of Redis and Valkey do. It runs
/// under buildah, in a chroot with the machine's network and process ids.
/// </summary>
[Category("Long")]
[SupportedOSPlatform("linux")]
[Platform("Linux")]
internal sealed class ImageTests
{
    private static readonly string Images = Environment.GetEnvironmentVariable("REDIS_RAFT_IMAGES") ?? "";

    private string? _container;
    private string _root = "";
    private string _volume = "";
    private int _port;
    private ExternalProcess? _running;
    private Task<(int Code, string Output)>? _ended;

    /// <summary>The options that keep the server on a port of its own.</summary>
    private string Listen => $"--port {_port} --bind 127.0.0.1";

    /// <summary>The engine cannot make the root read-only, so this covers what the server's user can write.</summary>
    private string ReadOnly => string.Join(' ', "usr var tmp backup etc/redis run/lock run/valkey".Split(' ')
        .Select(directory => $"--volume {_root}/{directory}:/{directory}:ro"));

    [OneTimeSetUp]
    public async Task CreateContainerAsync()
    {
        if (Images.Length == 0)
            Assert.Ignore("REDIS_RAFT_IMAGES is not set: see .ci/image.sh.");

        _container = await OutputAsync(Buildah("from", "--quiet", "--pull-never", "redis-on-raft:standalone"));
        _root = await OutputAsync(Buildah("mount", _container));
    }

    [OneTimeTearDown]
    public async Task RemoveContainerAsync()
    {
        if (_container is not null)
            await OutputAsync(Buildah("rm", _container));
    }

    /// <summary>Like a directory that an engine has created for a mount, it belongs to root.</summary>
    [SetUp]
    public void CreateVolume()
    {
        _volume = Directory.CreateTempSubdirectory("redis-raft-volume").FullName;
        File.SetUnixFileMode(_volume, (UnixFileMode)Convert.ToInt32("755", 8));
        _port = LoopbackPorts.Next();
    }

    [TearDown]
    public async Task DeleteVolumeAsync()
    {
        if (_running is not null)
        {
            _running.Kill(entireProcessTree: true);
            TestContext.Out.WriteLine((await _ended!).Output);
        }

        _running?.Dispose();
        _ended?.Dispose();
        (_running, _ended) = (null, null);
        Directory.Delete(_volume, recursive: true);
    }

    /// <param name="options">Those of the engine.</param>
    /// <param name="owner">The volume's owner.</param>
    /// <param name="command">What follows the entry point.</param>
    /// <param name="user">The user that the server must have.</param>
    [TestCase("", 0, "redis-server --appendonly yes --save 60 1", 999)]
    [TestCase("", 1000, "/usr/local/bin/valkey-server --loglevel warning", 999, Category = "Nightly")]
    [TestCase("--user redis", 999, "", 999, Category = "Nightly")]
    [TestCase("--user valkey:valkey --cap-drop ALL", 999, "valkey-server", 999)]
    [TestCase("--user 1234:1234", 1234, "redis-server", 1234, Category = "Nightly")]
    [TestCase("--cap-drop ALL", 0, "redis-server", 0)]
    [TestCase("--cap-drop CAP_CHOWN,CAP_SETPCAP", 999, "valkey-server", 999, Category = "Nightly")]
    [TestCase("--env SKIP_DROP_PRIVS=1", 0, "redis-server", 0, Category = "Nightly")]
    public async Task ItServes_AsTheRightUser_WithPrivateFiles(string options, int owner, string command, int user)
    {
        await OutputAsync(new ProcessStartInfo("chown", [$"{owner}", _volume]));
        await StartAsync(options, $"docker-entrypoint.sh {command} {Listen}");
        string status = await File.ReadAllTextAsync($"/proc/{await ProcessIdAsync()}/status");
        Assert.That(status, Does.Match($@"Uid:\s+{user}\s"));
        if (user != 0 && !options.Contains("--user", StringComparison.Ordinal))
            Assert.That(status, Does.Match(@"CapEff:\s+0+\n").And.Match(@"NoNewPrivs:\s+1"));

        Assert.That(await AskAsync("EVAL", "return redis.call('INCR', 'count')", "0"), Is.EqualTo("1"));
        Assert.That(await AskAsync("SAVE"), Is.EqualTo("OK"));
        await StopAsync("TERM");
        Assert.That(await OutputAsync(new ProcessStartInfo("find",
            [_volume, "-type", "f", "(", "-perm", "/077", "-o", "!", "-uid", $"{user}", ")"])), Is.Empty);
    }

    [TestCase(RealRedis.Redis6, "yes")]
    [TestCase(RealRedis.Redis8, "yes")]
    [TestCase(RealRedis.RedisServer, "yes", Category = "Nightly")]
    [TestCase(RealRedis.Valkey, "yes", Category = "Nightly")]
    [TestCase(RealRedis.Redis6, "no", Category = "Nightly")]
    [TestCase(RealRedis.RedisServer, "no", Category = "Nightly")]
    [TestCase(RealRedis.Redis8, "no", Category = "Nightly")]
    [TestCase(RealRedis.Valkey, "no", Category = "Nightly")]
    public async Task ItTakesOverAVolume(string program, string appendOnly)
    {
        using RealRedis redis = await RealRedis.StartAsync(
            program, ClientProfile.Plain, "--appendonly", appendOnly, "--appendfsync", "always");
        await redis.RunAsync(WritesOf(1));
        await redis.RunAsync(appendOnly == "yes" ? ["BGREWRITEAOF"] : [.. WritesOf(2), "SAVE"]);
        await Eventually.TrueAsync("a new base", async () => await redis.InfoAsync("aof_rewrite_in_progress") == "0");
        await redis.RunAsync(appendOnly == "yes" ? WritesOf(2) : []);
        await OutputAsync(new ProcessStartInfo("cp", ["-a", $"{redis.Directory}/.", _volume]));

        await StartAsync("", $"entrypoint.sh redis-server --appendonly {appendOnly} {Listen}");

        foreach (string read in (string[])["DBSIZE", "GET count", "LRANGE list 0 -1", "HGETALL hash", "SMEMBERS set",
            "ZRANGE ranks 0 -1 WITHSCORES", "XRANGE stream - +", "XPENDING stream group2", "PERSIST session2"])
        {
            Assert.That(await AskAsync(read.Split(' ')), Is.EqualTo(
                await OutputAsync(new ProcessStartInfo("redis-cli", ["-p", $"{redis.Port}", .. read.Split(' ')]))));
        }

        await StopAsync("TERM");

        static string[] WritesOf(int n) =>
        [
            "INCR count", $"SET session{n} v EX 9000", $"RPUSH list a {n}", $"HSET hash f{n} v", $"SADD set {n}",
            $"ZADD ranks {n}.5 m{n}", $"XADD stream {n}-1 f v", $"XGROUP CREATE stream group{n} 0",
            $"XREADGROUP GROUP group{n} worker STREAMS stream >",
        ];
    }

    /// <summary>
    /// The container has no process ids of its own, so tini is told to run as any other process. It gets the signals.
    /// </summary>
    [Test]
    public async Task UnderItsInit_WithReadOnlyDirectories_ItStopsAtASignal()
    {
        const string writable = @"find / -regex '/\(dev\|proc\|sys\|data\|srv\)' -prune -o ! -type l -writable -print";
        Assert.That(await OutputAsync(Run($"--user redis {ReadOnly}", $"{writable} 2>/dev/null; :")), Is.Empty);

        foreach ((string signal, int count) in new[] { ("INT", 1), ("TERM", 2) })
        {
            await StartAsync($"--env TINI_SUBREAPER=1 {ReadOnly}", $"entrypoint.sh redis-server {Listen}");
            Assert.That(await AskAsync("EVAL", "return redis.call('INCR', 'count')", "0"), Is.EqualTo($"{count}"));
            string server = await File.ReadAllTextAsync($"/proc/{await ProcessIdAsync()}/status");
            string init = Regex.Match(server, @"PPid:\s+(\d+)").Groups[1].Value;
            Assert.That(await File.ReadAllTextAsync($"/proc/{init}/status"),
                Does.Match(@"Name:\s+tini\n").And.Match(@"Uid:\s+999\s"));
            await StopAsync(signal, init);
        }
    }

    /// <summary>The image's programs run as plain processes here, in a namespace of process ids.</summary>
    [TestCase("KILL", 137)]
    [TestCase("TERM", 0, Category = "Nightly")]
    public async Task AsProcess1_TheEntryPointEndsWithTheServer(string signal, int code)
    {
        ProcessStartInfo start = new("unshare", ["--pid", "--kill-child", "entrypoint.sh", .. Listen.Split(' ')])
        {
            Environment = { ["RAFT_STANDALONE"] = "yes" },
            WorkingDirectory = _volume,
        };
        start.Environment["PATH"] = $"{_root}/usr/local/bin:{start.Environment["PATH"]}:{_root}/usr/bin";
        await StartAsync(start);

        string init = ChildOf($"{_running!.Id}");
        Assert.That(await File.ReadAllTextAsync($"/proc/{init}/status"),
            Does.Match(@"Name:\s+tini\n").And.Match(@"NSpid:.*\s1\n"));
        await StopAsync(signal, signal == "KILL" ? ChildOf(init) : init, code);

        static string ChildOf(string id) => File.ReadAllText($"/proc/{id}/task/{id}/children").Trim();
    }

    [Category("Nightly")]
    [TestCaseSource(typeof(ComposeService), nameof(ComposeService.All))]
    public async Task ItStarts_WithTheSettingsOfAnApplication(ComposeService service)
    {
        // As a new volume, which the engine fills from the image.
        await OutputAsync(new ProcessStartInfo("sh", ["-c", $"chown 999 . && {service.Mount}"])
        {
            WorkingDirectory = _volume,
        });
        string engine = service.IsReadOnly ? $"{service.Engine} {ReadOnly}" : service.Engine;

        await StartAsync(engine, $"VALKEY_EXTRA_FLAGS='{service.ExtraFlags} {Listen}' entrypoint.sh {service.Command}");

        await OutputAsync(
            Run(engine, service.HealthCheck.Replace("-cli", $"-cli -p {_port}", StringComparison.Ordinal)));
        using TestClient client = await TestClient.ConnectAsync(_port);
        if (service.Command.Contains(ComposeService.Password, StringComparison.Ordinal)
            || service.Engine.Contains(ComposeService.Password, StringComparison.Ordinal))
        {
            Assert.That(await client.AskAsync("PING"), Does.StartWith("-NOAUTH"));
            Assert.That(await client.AskAsync("AUTH", ComposeService.Password), Is.EqualTo("+OK"));
        }

        string[] option = service.Expected.Split(' ', 2);
        Assert.That(await client.AskAsync("CONFIG", "GET", option[0]), Is.EqualTo($"[${option[0]}, ${option[1]}]"));
        Assert.That(await client.AskAsync("EVAL", "return redis.call('INCR', 'count')", "0"), Is.EqualTo(":1"));
        string process = Regex.Match((await client.CallAsync("INFO")).AsString, @"process_id:(\d+)").Groups[1].Value;
        await StopAsync("TERM", process);
    }

    /// <summary>As NetBox and others start Valkey: through a shell, where root stays root, with a password.</summary>
    [Test]
    public async Task ValkeysNamesAndVariables_Work()
    {
        await StartAsync("--env PASSWORD=secret --env PORT=1 --env DATA_DIR=/tmp",
            "VALKEY_EXTRA_FLAGS='--timeout 77' docker-entrypoint.sh sh -c "
            + $"'exec valkey-server --requirepass $PASSWORD --maxclients 10$PORT {Listen}'");

        Assert.That(await OutputAsync(Run("", $"""
            VALKEYCLI_AUTH=secret valkey-cli -p {_port} CONFIG GET timeout
            valkey-cli --no-auth-warning -u valkey://default:secret@127.0.0.1:{_port} CONFIG GET maxclients
            REDISCLI_AUTH=secret /usr/local/bin/redis-cli -p {_port} SAVE
            valkey-check-rdb dump.rdb >/dev/null && stat -c %U dump.rdb
            TZ=Asia/Tokyo date +%z
            """)), Is.EqualTo("timeout\n77\nmaxclients\n101\nOK\nroot\n+0900"));
    }

    [Test]
    public async Task APrivateConfigurationFile_IsMadeReadable_AndWinsOverTheDefaults()
    {
        await OutputAsync(Run("", "umask 077; mkdir /etc/private; "
            + "printf 'protected-mode yes\\nraft.standalone member\\n' >/etc/private/redis.conf"));
        await StartAsync("", $"docker-entrypoint.sh /etc/private/redis.conf {Listen}");

        Assert.That(await AskAsync("CONFIG", "GET", "protected-mode"), Does.EndWith("yes"));
        Assert.That(await AskAsync("SET", "key", "1"), Does.StartWith("NOCLUSTER"));
        await StopAsync("TERM");
        Directory.Delete(Path.Combine(_root, "etc", "private"), recursive: true);
    }

    [Test]
    public async Task WithSkipFixPerms_NoOwnerChanges()
    {
        (int code, string output) = await ExternalProcess.RunAsync(
            Run("--env SKIP_FIX_PERMS=1", $"docker-entrypoint.sh redis-server {Listen}"));
        Assert.That(code, Is.Not.Zero, output);
        Assert.That(await OutputAsync(new ProcessStartInfo("stat", ["-c", "%u", _volume])), Is.EqualTo("0"));
    }

    /// <summary>An engine fills a new volume from the image's /data, with its owner and mode.</summary>
    [Test]
    public async Task ANewVolume_SuitsEveryUser() => Assert.That(
        await OutputAsync(new ProcessStartInfo("stat", ["-c", "%u %a", Path.Combine(_root, "data")])),
        Is.EqualTo("999 1777"));

    /// <summary>"docker compose up --wait" fails for an image whose health check is only disabled.</summary>
    [Test]
    public async Task ItHasNoHealthCheck_NotEvenADisabledOne() => Assert.That(
        await OutputAsync(Buildah("inspect", "--format", "{{.Docker.Config.Healthcheck}}", _container!)),
        Is.EqualTo("<nil>"));

    private static ProcessStartInfo Buildah(params string[] arguments) => new("buildah",
        ["--root", $"{Images}/root", "--runroot", $"{Images}/run", "--storage-driver", "vfs", .. arguments])
    {
        Environment = { ["BUILDAH_ISOLATION"] = "chroot" },
    };

    private static async Task<string> OutputAsync(ProcessStartInfo start)
    {
        (int code, string output) = await ExternalProcess.RunAsync(start);
        Assert.That(code, Is.Zero, output);
        return output.Trim();
    }

    /// <summary>Buildah hides a mount at /data behind the image's own volume, so this one is elsewhere.</summary>
    private ProcessStartInfo Run(string options, string script) => Buildah(
        ["run", .. options.Split(' ', StringSplitOptions.RemoveEmptyEntries), "--volume", $"{_volume}:/srv",
            "--workingdir", "/srv", _container!, "--", "sh", "-c", $"umask 022; {script}"]);

    /// <summary>Restores SIGINT, which the tests ignore if a shell has started them in the background.</summary>
    private Task StartAsync(string options, string command) =>
        StartAsync(Run(options, $"exec env --default-signal=INT {command}"));

    private async Task StartAsync(ProcessStartInfo start)
    {
        _running = ExternalProcess.StartPiped(start);
        _ended = _running.EndAsync(2 * Eventually.Limit);
        await Eventually.TrueAsync("the health check to pass", async () => _ended.IsCompleted
            ? throw new InvalidOperationException($"The container has ended: {(await _ended).Output}")
            : Regex.IsMatch(await AskAsync("PING"), "^(PONG|NOAUTH)"));
    }

    private async Task StopAsync(string signal, string? process = null, int expected = 0)
    {
        process ??= $"{await ProcessIdAsync()}";
        await OutputAsync(new ProcessStartInfo("sh", ["-c", $"kill -{signal} {process}"]));
        (int code, string output) = await _ended!;
        Assert.That(code, Is.EqualTo(expected), output);
        _running!.Dispose();
        (_running, _ended) = (null, null);
    }

    private async Task<int> ProcessIdAsync() => int.Parse(
        Regex.Match(await AskAsync("INFO", "server"), @"process_id:(\d+)").Groups[1].Value,
        CultureInfo.InvariantCulture);

    private async Task<string> AskAsync(params string[] words) =>
        (await ExternalProcess.RunAsync("redis-cli", ["-p", $"{_port}", .. words])).Output.Trim();
}
