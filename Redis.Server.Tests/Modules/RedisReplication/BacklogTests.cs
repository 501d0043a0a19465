using NUnit.Framework;
using Redis.Server.Modules.RedisReplication;

namespace Redis.Server.Tests.Modules.RedisReplication;

internal sealed class BacklogTests
{
    [Test]
    public void AReaderOfAReplacedStream_GetsNothing_EvenIfTheNewOneHasItsOffset([Values(0, 2, 4)] int offset)
    {
        Backlog backlog = new();
        backlog.Begin("old", 0);
        backlog.Append("abcd"u8);
        using BacklogReader stale = backlog.Open("old", offset)!;

        backlog.Begin("new", 0);
        backlog.Append("wxyz"u8);
        using BacklogReader fresh = backlog.Open("new", offset)!;

        Assert.That((backlog.TryRead(stale, new byte[8], out int count), count), Is.EqualTo((false, 0)));
        Assert.That((backlog.TryRead(fresh, new byte[8], out count), count), Is.EqualTo((true, 4 - offset)));
    }
}
