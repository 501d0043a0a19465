using NUnit.Framework;

namespace Redis.Server.Tests.Simulation;

/// <summary>A few seeds of the soak <c>simulate-access</c>.</summary>
internal sealed class AccessModelTests
{
    [Test]
    public void Clients_GetWhatTheModelOfUsersAllows_AndNothingElse([Values(1, 2, 4, 8)] int seed)
    {
        (int served, int refused) = AccessRun.Run(seed);

        Assert.That(served, Is.Positive);
        Assert.That(refused, Is.Positive);
    }

    /// <summary>Some faults show in only one seed of fifteen.</summary>
    [Test]
    [LongInGate]
    public void TheModelOfUsers_Holds_ForAHundredSeeds([Values(100, 125, 150, 175)] int first)
    {
        foreach (int seed in Enumerable.Range(first, 25))
            Assert.That(() => AccessRun.Run(seed), Throws.Nothing, $"seed {seed}");
    }

    [Test]
    [LongInGate(DefaultCases = 2)]
    public void NodesThatRestartWithTheirFiles_ElectALeader_AndDemandTheSavedPassword([Range(1, 20)] int seed) =>
        Assert.That(() => NodeLoginRun.Run(seed), Throws.Nothing);
}
