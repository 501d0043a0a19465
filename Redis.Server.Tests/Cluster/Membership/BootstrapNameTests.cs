using NUnit.Framework;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>The syntax of raft.bootstrap NAME:PORT/N.</summary>
[TestFixture]
internal sealed class BootstrapNameTests
{
    private static readonly BootstrapDnsName Name = BootstrapDnsName.Parse("tasks.server:6379/3")!;

    [Test]
    public void ANameAndACount_AreParsedFromOneArgument()
    {
        Assert.That((Name.Host, Name.Port, Name.Count, $"{Name}"),
            Is.EqualTo(("tasks.server", 6379, 3, "tasks.server:6379/3")));
        foreach (string other in (string[])["tasks.server:6379", "tasks.server/3", "a:1/0", "a:1/", "a:1/2/3", "a:1/x"])
            Assert.That(BootstrapDnsName.Parse(other), Is.Null, other);
        ServerOptions options = new(ModuleList.All);
        Assert.That(options.Table.Find("raft.bootstrap")!.Load(["a:1/3,b:1"]), Does.Contain("'a:1/3'"));
    }
}
