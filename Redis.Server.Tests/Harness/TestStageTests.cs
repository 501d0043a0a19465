using NUnit.Framework;

namespace Redis.Server.Tests.Harness;

internal sealed class TestStageTests
{
    [Test]
    public void ADefaultTest_StartsNoServer_AndLooksForNoProgram()
    {
        Assert.That(() => ServerProcess.Start("--version"),
            Throws.InvalidOperationException.With.Message.Contains("Long"));
        Assert.That(() => InstalledProgram.Find("redis-server"), Throws.InvalidOperationException);
    }
}
