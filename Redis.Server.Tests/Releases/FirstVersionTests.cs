using NUnit.Framework;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Releases;

/// <summary>The entries of release 0.1.0 are applied as that release applied them.</summary>
[TestFixture]
internal sealed class FirstVersionTests
{
    [TestCase(GroupVersion.Oldest, "ERR timeout is negative")]
    [TestCase(GroupVersion.Newest, "ERR timeout is out of range")]
    public void AnExcessiveTimeout_IsRefusedWithTheTextOfTheGroupVersion(int version, string error)
    {
        using LocalExecutor node = new() { Version = version };
        Assert.That(node.Run("BLPOP", "list", "inf").AsString, Is.EqualTo(error));
    }

    /// <summary>Scripts can store the replies that they get, so error texts must match.</summary>
    [TestCase(GroupVersion.Oldest, "ERR The user executing the script can't run this command or subcommand")]
    [TestCase(GroupVersion.Newest,
        "ERR ACL failure in script: User guest has no permissions to run the 'lpush' command")]
    public void AScript_IsRefusedWithTheTextOfTheGroupVersion(int version, string error)
    {
        using LocalExecutor node = new() { Version = version, Caller = ("guest", "on ~a* +@all -lpush") };
        node.Run("EVAL", "redis.call('SET', 'a', redis.pcall('LPUSH', 'a', 'b').err)", "0");
        Assert.That(node.Run("GET", "a").AsString, Is.EqualTo(error));
    }
}
