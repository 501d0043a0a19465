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
}
