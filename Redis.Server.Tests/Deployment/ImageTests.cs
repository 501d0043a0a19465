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
    private Process? _running;
    private Task<(int Code, string Output)>? _ended;

    /// <summary>The options that keep the server on a port of its own.</summary>
    private string Listen => $"--port {_port} --bind 127.0.0.1";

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
    [TestCase("", 1000, "/usr/local/bin/valkey-server --loglevel warning", 999)]
    [TestCase("--user redis", 999, "", 999)]
    [TestCase("--user valkey:valkey --cap-drop ALL", 999, "valkey-server", 999)]
    [TestCase("--user 1234:1234", 1234, "redis-server", 1234)]
    [TestCase("--cap-drop ALL", 0, "redis-server", 0)]
    [TestCase("--cap-drop CAP_CHOWN,CAP_SETPCAP", 999, "valkey-server", 999)]
    [TestCase("--env SKIP_DROP_PRIVS=1", 0, "redis-server", 0)]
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

    /// <summary>The engine cannot make the root read-only, so this checks that nothing there is written.</summary>
    [Test]
    public async Task ItTakesOverAVolumeOfRedis_AndWritesNowhereElse()
    {
        using (RealRedis redis = await RealRedis.StartAsync("--appendonly", "yes", "--appendfsync", "always"))
        {
            await OutputAsync(new ProcessStartInfo("redis-cli", ["-p", $"{redis.Port}", "INCR", "count"]));
            await OutputAsync(new ProcessStartInfo("cp", ["-a", $"{redis.Directory}/.", _volume]));
        }

        string readOnly = Directory.CreateDirectory(Path.Combine(_volume, "tmp")).FullName;
        foreach ((string signal, string count) in new[] { ("INT", "2"), ("TERM", "3") })
        {
            await StartAsync($"--volume {readOnly}:/tmp:ro", $"entrypoint.sh redis-server --appendonly yes {Listen}");
            Assert.That(await AskAsync("EVAL", "return redis.call('INCR', 'count')", "0"), Is.EqualTo(count));
            await StopAsync(signal);
        }

        Assert.That(await OutputAsync(new ProcessStartInfo("find", [_root, "-type", "f", "-uid", "999"])), Is.Empty);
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
        (int code, string output) = await InstalledProgram.RunAsync(
            Run("--env SKIP_FIX_PERMS=1", $"docker-entrypoint.sh redis-server {Listen}"));
        Assert.That(code, Is.Not.Zero, output);
        Assert.That(await OutputAsync(new ProcessStartInfo("stat", ["-c", "%u", _volume])), Is.EqualTo("0"));
    }

    /// <summary>An engine fills a new volume from the image's /data, with its owner and mode.</summary>
    [Test]
    public async Task ANewVolume_SuitsEveryUser() => Assert.That(
        await OutputAsync(new ProcessStartInfo("stat", ["-c", "%u %a", Path.Combine(_root, "data")])),
        Is.EqualTo("999 1777"));

    private static ProcessStartInfo Buildah(params string[] arguments) => new("buildah",
        ["--root", $"{Images}/root", "--runroot", $"{Images}/run", "--storage-driver", "vfs", .. arguments])
    {
        Environment = { ["BUILDAH_ISOLATION"] = "chroot" },
        RedirectStandardInput = true,
        RedirectStandardOutput = true,
        RedirectStandardError = true,
    };

    private static async Task<string> OutputAsync(ProcessStartInfo start)
    {
        (int code, string output) = await InstalledProgram.RunAsync(start);
        Assert.That(code, Is.Zero, output);
        return output.Trim();
    }

    /// <summary>Buildah hides a mount at /data behind the image's own volume, so this one is elsewhere.</summary>
    private ProcessStartInfo Run(string options, string script) => Buildah(
        ["run", .. options.Split(' ', StringSplitOptions.RemoveEmptyEntries), "--volume", $"{_volume}:/srv",
            "--workingdir", "/srv", _container!, "--", "sh", "-c", $"umask 022; {script}"]);

    private async Task StartAsync(string options, string command)
    {
        // A shell that starts the tests in the background makes them ignore SIGINT.
        _running = Process.Start(Run(options, $"exec env --default-signal=INT {command}"))!;
        _ended = InstalledProgram.EndAsync(_running, 2 * Eventually.Limit);
        await Eventually.TrueAsync("the health check to pass", async () => _ended.IsCompleted
            ? throw new InvalidOperationException($"The container has ended: {(await _ended).Output}")
            : Regex.IsMatch(await AskAsync("PING"), "^(PONG|NOAUTH)"));
    }

    private async Task StopAsync(string signal)
    {
        await OutputAsync(new ProcessStartInfo("sh", ["-c", $"kill -{signal} {await ProcessIdAsync()}"]));
        (int code, string output) = await _ended!;
        Assert.That(code, Is.Zero, output);
        _running!.Dispose();
        (_running, _ended) = (null, null);
    }

    private async Task<int> ProcessIdAsync() => int.Parse(
        Regex.Match(await AskAsync("INFO", "server"), @"process_id:(\d+)").Groups[1].Value,
        CultureInfo.InvariantCulture);

    private async Task<string> AskAsync(params string[] words) =>
        (await InstalledProgram.RunAsync("redis-cli", ["-p", $"{_port}", .. words])).Output.Trim();
}
