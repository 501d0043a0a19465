using Microsoft.Extensions.Logging;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Logging;

namespace Redis.Server.Tests.Frontend.Security;

internal sealed class LogRedactionTests
{
    private static readonly string[] Messages =
    [
        $"{new BadKey("private"u8.ToArray(), 0, "visible")}",
        $"{new BadKey("it's \" private\n"u8.ToArray(), 0, "visible")}",
        $"This node is held at {new StuckEntry(8, "visible", "private")}, and serves no data",
        "Key 'o'private' is there twice in 'visible.rdb'",
        "Refused a login as 'private' from visible",
        "The user 'private' is visible. Run ACL DELUSER private. Or run ACL SETUSER private resetpass >PASSWORD",
        "'visible' of the source failed here: NOGROUP No such group 'private'",
    ];

    [Test]
    public void TheLog_NamesKeysAndUsers_UnlessTheyAreHidden([Values("yes", "no")] string hides)
    {
        using TemporaryDirectory directory = new();
        ServerOptions options =
            CommandLine.Parse(ModuleList.All, ["--hide-user-data-from-log", hides], TextReader.Null);
        using (LogSink sink = new(directory["log"], TimeProvider.System))
        using (RedisLogProvider provider = new(options, sink))
        {
            ILogger logger = provider.CreateLogger("test");
            Array.ForEach(Messages, message => logger.LogWarning("{Message}", message));
            logger.LogError(new FormatException("private"), "visible");
        }

        string[] entries = File.ReadAllText(directory["log"]).Split(" # ")[1..];
        Assert.That(entries, Has.Length.EqualTo(Messages.Length + 1).And.All.Contains("visible"));
        Assert.That(entries, hides == "yes" ? Has.None.Contains("private") : Is.All.Contains("private"));
        Assert.That(entries[^1], Does.Contain(nameof(FormatException)));
    }
}
