using System.Net.Sockets;
using System.Text;
using Microsoft.Extensions.Logging;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Logging;

namespace Redis.Server.Tests.Frontend;

[Category("Threads")]
internal sealed class LogSinkTests
{
    private string _directory = "";

    private string LogFile => Path.Combine(_directory, "node.log");

    [SetUp]
    public void CreateDirectory() => _directory = Directory.CreateTempSubdirectory("log-").FullName;

    [TearDown]
    public void DeleteDirectory() => Directory.Delete(_directory, recursive: true);

    [Test]
    public void Lines_LookLikeThoseOfRedis()
    {
        using (LogSink sink = new(LogFile, new StoppedClock()))
        {
            sink.Write(LogVerbosity.Notice, "Ready");
            sink.Role = 'M';
            sink.Write(LogVerbosity.Warning, "Disk is slow");
        }

        int pid = Environment.ProcessId;
        Assert.That(File.ReadAllLines(LogFile), Is.EqualTo(new[]
        {
            $"{pid}:C 05 Mar 2026 07:08:09.010 * Ready",
            $"{pid}:M 05 Mar 2026 07:08:09.010 # Disk is slow",
        }));
    }

    [Test]
    public void AFileThatAnotherProgramHasCreatedEmpty_IsRestricted([Values] bool isRotated)
    {
        if (OperatingSystem.IsWindows())
        {
            Assert.Ignore("Windows has no such modes.");
            return;
        }

        const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.GroupRead;
        using (LogSink? running = isRotated ? new(LogFile, new StoppedClock()) : null)
        {
            File.Delete(LogFile);
            File.WriteAllText(LogFile, "");
            File.SetUnixFileMode(LogFile, Private | UnixFileMode.OtherRead);
            if (running is null)
                new LogSink(LogFile, new StoppedClock()).Dispose();
            else
                running.Write(LogVerbosity.Notice, "Ready");
        }

        Assert.That(File.GetUnixFileMode(LogFile), Is.EqualTo(Private));
    }

    [Test]
    public void Lines_GoToTheSystemsLog_IfItIsEnabled()
    {
        if (OperatingSystem.IsWindows())
            Assert.Ignore("Windows has no syslog.");
        string path = Path.Combine(_directory, "log");
        using Socket system = new(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
        system.ReceiveTimeout = 10_000;
        system.Bind(new UnixDomainSocketEndPoint(path));
        ServerOptions options =
            CommandLine.Parse(ModuleList.All, ["--syslog-ident", "node1", "--syslog-facility", "LOCAL3"],
                TextReader.Null);
        using (LogSink sink = new(LogFile, new StoppedClock(), system: new SystemLog(options.Syslog, path)))
            sink.Write(LogVerbosity.Notice, "Ready");
        byte[] line = new byte[100];
        int length = system.Receive(line);
        Assert.That(Encoding.UTF8.GetString(line, 0, length),
            Is.EqualTo($"<157>Mar  5 07:08:09 node1[{Environment.ProcessId}]: Ready"));
        Assert.That(File.ReadAllText(LogFile), Does.EndWith(" * Ready\n"), "besides the file");
    }

    [Test]
    public void File_MayBeMovedAwayAtAnyTime()
    {
        using (LogSink sink = new(LogFile, new StoppedClock()))
        {
            sink.Write(LogVerbosity.Notice, "one");
            Assert.That(SpinWait.SpinUntil(() => new FileInfo(LogFile).Length > 0, TimeSpan.FromSeconds(10)));
            File.Move(LogFile, LogFile + ".1");
            sink.Write(LogVerbosity.Notice, "two");
        }

        Assert.That(File.ReadAllText(LogFile), Does.EndWith("* two\n").And.Not.Contain("one"));
    }

    [Test]
    public void LogLevel_TakesEffectWhenSet()
    {
        ServerOptions options = new(ModuleList.All);
        using (LogSink sink = new(LogFile, new StoppedClock()))
        using (ILoggerFactory loggers = RedisLogProvider.CreateFactory(options, sink))
        {
            ILogger logger = loggers.CreateLogger("Redis.Server.Frontend.Listener");
            logger.LogDebug("hidden");
            options.Table.Set([("loglevel", "verbose")]);
            logger.LogDebug("verbose");
            options.Table.Set([("loglevel", "warning")]);
            logger.LogInformation("hidden");
            logger.LogError("error");
        }

        Assert.That(File.ReadAllLines(LogFile).Select(l => l[^9..]), Is.EqualTo(new[] { "- verbose", "0 # error" }));
    }

    [Test]
    public void RaftLogLevel_ConcernsConsensusOnly()
    {
        ServerOptions options = new(ModuleList.All);
        using LogSink sink = new(LogFile, new StoppedClock());
        using ILoggerFactory loggers = RedisLogProvider.CreateFactory(options, sink);
        options.Table.Set([("raft.loglevel", "warning")]);
        Assert.Multiple(() =>
        {
            Assert.That(loggers.CreateRaftLogger<Node>().IsEnabled(LogLevel.Information),
                Is.False);
            Assert.That(loggers.CreateRaftLogger<Node>().IsEnabled(LogLevel.Warning), Is.True);
            Assert.That(loggers.CreateLogger("Redis.Server.Frontend.Listener").IsEnabled(LogLevel.Information),
                Is.True);
        });
    }

    [Test]
    [LongInGate]
    public void TheLauncher_GetsTheMark_EvenIfTheQueueWasFull()
    {
        using StalledLauncher launcher = new();
        using LogSink sink = new(LogFile, new StoppedClock(), launcher);
        sink.Write(LogVerbosity.Notice, "first");
        Assert.That(launcher.Stalled.Task.Wait(TimeSpan.FromSeconds(30)));
        for (int i = 0; i < 20_000; i++)
            sink.Write(LogVerbosity.Notice, "more");

        sink.DetachFromLauncher();
        launcher.Resumed.SetResult();

        Assert.That(SpinWait.SpinUntil(() => !launcher.CanWrite, TimeSpan.FromSeconds(30)));
        Assert.That(launcher.ToArray()[^1], Is.EqualTo(LogSink.StartedMark));
        Assert.That(File.ReadLines(LogFile).Count(), Is.EqualTo(10_001));
    }

    private sealed class StalledLauncher : MemoryStream
    {
        public TaskCompletionSource Stalled { get; } = new();

        public TaskCompletionSource Resumed { get; } = new();

        public override void Write(ReadOnlySpan<byte> buffer)
        {
            Stalled.TrySetResult();
            Resumed.Task.Wait();
        }
    }

    private sealed class StoppedClock : TimeProvider
    {
        public override TimeZoneInfo LocalTimeZone => TimeZoneInfo.Utc;

        public override DateTimeOffset GetUtcNow() => new(2026, 3, 5, 7, 8, 9, 10, TimeSpan.Zero);
    }
}
