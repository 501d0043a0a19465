using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>
/// Hundreds of scripts of one line (lines.txt): libraries, conversions, errors. Each gives the same reply as on a real
/// redis-server.
/// </summary>
[TestFixture]
internal sealed class ScriptLineTests
{
    // Replies of Redis 7.0 in whose place old logs get those of Redis 7.4.
    private static readonly string[] Superseded = ["not allowed from script", "variable 'os'", "Invalid debug level",
        "requires two arguments", "7.0.15", ":458767"];

    private static string[] Lines { get; } =
        File.ReadAllLines(Path.Combine(AppContext.BaseDirectory, "Engine", "Scripting", "lines.txt"));

    [TestCase(2)]
    [TestCase(3)]
    [Category("Long")]
    public void EachLine_AnswersAsRedis(int version) => ReferenceRedis.Check(redis => Compare(redis, version));

    [Test]
    [Category("Long")]
    [Category("Nightly")]
    public void TheModeOfOldLogs_AnswersAsRedis70() => Compare(ReferenceRedis.Live(OracleRelease.Redis70), 3);

    /// <summary>Redis 8.8 sends the line break, which a client takes for the end of the reply.</summary>
    [Test]
    public void ALineBreakInAnError_BecomesSpaces()
    {
        using LocalExecutor local = new();
        Assert.That(local.Run("EVAL", @"error({err='a\r\nb'})", "0").AsString, Does.StartWith("a  b script: "));
    }

    [TestCase(GroupVersion.PermissionQueryArity - 1, ":1")]
    [TestCase(GroupVersion.PermissionQueryArity, "-ERR Wrong number of args")]
    public void APermissionQuery_ChecksArity_OnceAllMembersDo(int version, string reply)
    {
        using LocalExecutor local = new() { Version = version };
        Assert.That(ReplyText.Of(local.Run("EVAL", "return redis.acl_check_cmd('get')", "0")), Does.StartWith(reply));
    }

    private static void Compare(ReferenceRedis redis, int version)
    {
        using LocalExecutor local = new(redis.Release) { Writer = { Version = version } };
        bool isOld = redis.Release == OracleRelease.Redis70;
        if (isOld)
            local.Version = GroupVersion.ScriptNumbers - 1; // later Redis writes others
        ReplyTable rules = new([]);
        Request[] requests = [.. Lines.Select(line => new Request("EVAL", line, "0"))];
        Reply[] theirs = redis.Run(requests, version);
        StringBuilder differences = new();
        int count = 0;
        for (int i = 0; i < requests.Length; i++)
        {
            Reply ours = local.Run(requests[i]);
            bool isSuperseded = isOld && Array.Exists(Superseded, $"{theirs[i]}".Contains);
            if (isSuperseded || rules.AreAlike(requests[i], ours, theirs[i]))
                continue;
            count++;
            differences.Append($"{Lines[i]}\n   ours: {ours}\n  redis: {theirs[i]}\n");
        }

        Assert.That(count, Is.Zero, differences.ToString());
    }
}
