using NUnit.Framework;

namespace Raft.Core.Tests.Harness;

public sealed class TestDefaultsTests
{
    [FsCheck.NUnit.Property(MaxTest = 1)]
    public void AProperty_UsesTheFixedSeed(Guid generated)
    {
        FsCheck.Check.Method(
            TestDefaults.Properties.WithMaxTest(1), typeof(Recorder).GetMethod(nameof(Recorder.Record))!, null);
        Assert.That(generated, Is.EqualTo(Recorder.Value).And.Not.EqualTo(Guid.Empty));
    }

    [Test]
    public void ThreadRoles_AreChecked() =>
        Assert.Throws<RaftInvariantException>(() => Affinity.Require(ThreadRole.Apply));

    private static class Recorder
    {
        public static Guid Value { get; private set; }

        public static void Record(Guid value) => Value = value;
    }
}
