using System.Text;
using NUnit.Framework;
using Redis.Server.Runtime;

namespace Redis.Server.Tests.Cluster.Lifecycle;

internal sealed class ScriptWarmUpTests
{
    /// <summary>A node ignores the reply, so an error halfway would leave the rest cold, unnoticed.</summary>
    [Test]
    public void TheScript_RunsToItsEnd() =>
        Assert.That(Encoding.ASCII.GetString(ScriptWarmUp.Run()),
            Does.StartWith("*7\r\n*12\r\n"), "an error would be the whole reply");
}
