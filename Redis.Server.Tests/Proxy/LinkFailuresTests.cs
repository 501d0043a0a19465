using NUnit.Framework;
using Redis.Server.Proxy;

namespace Redis.Server.Tests.Proxy;

internal sealed class LinkFailuresTests
{
    private const long Outage = 20_000;

    [TestCase(1, 0, ExpectedResult = 0)]
    [TestCase(1, 1, ExpectedResult = 25)]
    [TestCase(2, 3, ExpectedResult = 100)]
    [TestCase(0, 50, ExpectedResult = 200)]
    public int TheDelayOfADial_GrowsWithTheFailures_UpToALimit(int links, int dials)
    {
        LinkFailures failures = new(createdAt: 0);
        Repeat(links, failures.OnLinkFailed);
        Repeat(dials, failures.OnDialFailed);
        failures.OnUnlinked(now: 1000);
        return Enumerable.Range(0, 1000).First(delay => failures.MayDial(1000 + delay));
    }

    [Test]
    public void AnOutage_LastsFromTheFirstFailure_UntilALinkHasServed()
    {
        LinkFailures failures = new(createdAt: 0);
        failures.OnServed();
        failures.OnUnlinked(now: 1000);
        failures.OnLinked();
        failures.OnUnlinked(now: 5000);
        Assert.That(failures.MayRetry(999 + Outage, Outage), Is.True);
        Assert.That(failures.MayRetry(1000 + Outage, Outage), Is.False);

        failures.OnServed();
        Assert.That(failures.TroubleTime(1000 + Outage), Is.Zero);
    }

    [Test]
    public void ABusyNode_RestartsTheOutage_AndDelaysTheNextDial()
    {
        LinkFailures failures = new(createdAt: 0);
        failures.OnBusy(now: Outage);
        Assert.That(failures.TroubleTime(Outage + 7), Is.EqualTo(7));
        Assert.That(failures.MayDial(Outage + 199), Is.False);
    }

    [Test]
    public void TheThirteenthLink_PassesItsRefusalOn_AndIsTheLast()
    {
        LinkFailures failures = new(createdAt: 0);
        Repeat(11, failures.OnLinkFailed);
        Assert.That(failures.MayRetry(now: 0, Outage), Is.True);

        failures.OnLinkFailed();
        Assert.That((failures.MayRetry(now: 0, Outage), failures.HasTooManyFailedLinks), Is.EqualTo((false, false)));

        failures.OnLinkFailed();
        failures.ExcuseWait();
        Assert.That(failures.HasTooManyFailedLinks, Is.True);

        failures.OnServed();
        Assert.That(failures.HasTooManyFailedLinks, Is.False);
    }

    [Test]
    public void Losses_AreCountedInARow_ForOneNode()
    {
        LinkFailures failures = new(createdAt: 0);
        object[] nodes = ["a", "a", "b", "a"];
        Assert.That(nodes.Select(failures.CountLoss).ToArray(), Is.EqualTo([1, 2, 1, 1]));
    }

    private static void Repeat(int count, Action action)
    {
        for (int i = 0; i < count; i++)
            action();
    }
}
