using System.Text.RegularExpressions;
using NUnit.Framework;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>A read-only user cannot see a password through any command.</summary>
[TestFixture]
[Category("Long")]
internal sealed partial class ReadOnlyUserTests
{
    private const string Secret = "hush-hush";
    private const string Login = "of-the-one-who-looks";

    /// <summary>All commands that reveal what other clients have set or sent.</summary>
    private static readonly string[] Looks =
    [
        "CONFIG GET *", "CONFIG GET requirepass", "CONFIG GET REQUIREPASS", "CONFIG GET require?ass masterauth",
        "CONFIG GET raft.cluster-password tls-key-file-pass", "RAFT CONFIG GET requirepass",
        "RAFT.CONFIG GET cluster-password", "RAFT.CONFIG GET *", "RAFT.DEBUG EXEC CONFIG GET requirepass",
        "SLOWLOG GET -1", "INFO everything", "CLIENT LIST", "CLIENT INFO", "ACL LIST", "ACL GETUSER default",
        "ACL GETUSER app", "ACL LOG",
        "LATENCY HISTOGRAM", "LATENCY DOCTOR", "MEMORY DOCTOR", "DEBUG CONFIG", "DEBUG OBJECT k", "COMMAND LIST",
        "RAFT.NODE", "RAFT.CLUSTER", "CLUSTER NODES", "EVAL \"return redis.call('CONFIG','GET','requirepass')\" 0",
        "MULTI | CONFIG GET requirepass | SLOWLOG GET -1 | EXEC",
    ];

    private static ClientProfile Admin => ClientProfile.Plain with { Login = [$"{Secret}-0"] };

    /// <summary>The users of docs/users-and-passwords.md, and one that may inspect everything.</summary>
    [Test]
    public async Task NoPassword_IsShown()
    {
        using TestCluster cluster = await TestCluster.FormAsync(
            1, Admin, "--requirepass", $"{Secret}-0", "--raft.cluster-password", $"{Secret}-0",
            "--masterauth", $"{Secret}-1", "--slowlog-log-slower-than", "0", "--enable-debug-command", "yes");
        using TestClient admin = await cluster.Nodes[0].ConnectAsync();
        string[][] users =
        [
            .. SetUser().Matches(File.ReadAllText(SourceTree.PathOf("docs", "users-and-passwords.md")))
                .Select(line => Request.Parse(line.Groups[1].Value)
                    .Args.Select(word => System.Text.Encoding.Latin1.GetString(word)).ToArray()),
            ["watcher", "on", "~*", "&*", "+@all", "-config|set", "-acl|setuser"],
        ];
        Assert.That(users.Select(user => user[0]), Has.Member("metrics"));
        foreach (string[] user in users)
            Assert.That(await admin.AskAsync(["ACL", "SETUSER", .. user, "resetpass", ">" + Login]), Is.EqualTo("+OK"));
        Assert.That(await admin.AskAsync("CONFIG", "SET", "masterauth", $"{Secret}-2",
            "tls-key-file-pass", $"{Secret}-3"), Is.EqualTo("+OK"));
        Assert.That(await admin.AskAsync("CONFIG", "GET", "requirepass"), Does.Contain(Secret),
            "as in Redis, who may set it may read it");

        foreach (string name in users.Select(user => user[0]).Distinct())
        {
            using TestClient looks =
                await cluster.Nodes[0].ConnectAsync(ClientProfile.Plain with { Login = [name, Login] });
            foreach (string look in Looks)
            {
                foreach (Reply reply in await looks.PipelineAsync([.. look.Split(" | ").Select(Request.Parse)]))
                    Assert.That(ReplyText.Of(reply), Does.Not.Contain(Secret), $"{name}: {look}");
            }
        }

        using TestClient metrics = await cluster.Nodes[0].ConnectAsync(
            ClientProfile.Plain with { Login = ["metrics", Login] });
        Assert.That(await metrics.AskAsync("CONFIG", "GET", "maxclients", "requirepass"),
            Is.EqualTo("[$maxclients, $10000]"), "the rest it does see");
        Assert.That(await metrics.AskAsync("SLOWLOG", "GET", "-1"), Does.Contain("$(redacted)"));
    }

    [GeneratedRegex(@"^\$ redis-cli ACL SETUSER (.*)$", RegexOptions.Multiline)]
    private static partial Regex SetUser();
}
