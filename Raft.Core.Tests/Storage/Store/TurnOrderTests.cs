using NUnit.Framework;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>Which claims hold a turn.</summary>
internal sealed class TurnOrderTests
{
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    /// <summary>"1ab" is a claim of lane 1 for the tables a and b. "1*" is for all tables, and "1" gives up.</summary>
    [TestCase("1a 2b", "1 2")]
    [TestCase("1a 2a", "1")]
    [TestCase("1a 2a 1a", "2")]
    [TestCase("1a 2ab 3b", "1")]
    [TestCase("1a 2ab 3b 1a", "2")]
    [TestCase("1a 2ab 3b 1a 2", "1 3")]
    [TestCase("1ab 2bc 3ca 1ab", "2")]
    [TestCase("1a 2* 3b 1", "2")]
    [TestCase("1a 2* 3b 2", "1 3")]
    public void AClaim_HoldsTheTurn_OnceNoEarlierOneSharesATable(string claims, string holders)
    {
        TurnOrder order = new();
        foreach (string claim in claims.Split(' '))
            order.Apply(Claim(claim[0] - '0', claim[1..]), TimeSpan.Zero);

        Assert.That(HoldersIn(order), Is.EqualTo(holders));
    }

    [Test]
    public void ASilentHolder_LosesOnlyItsOwnTurn_AfterItsAllowance()
    {
        TurnOrder order = new();
        order.Apply(Claim(1, "a"), TimeSpan.Zero);
        order.Apply(Claim(2, "a"), TimeSpan.Zero);
        order.Apply(Claim(3, "b"), 0.9 * Second);

        (double, string)[] steps = [(1, "1 3"), (1.5, "2 3"), (1.95, "2"), (2.1, "")];
        foreach ((double seconds, string holders) in steps)
        {
            order.DropLapsed(seconds * Second);
            Assert.That(HoldersIn(order), Is.EqualTo(holders));
        }
    }

    [Test]
    public void KeysThatDoNotFit_MakeOnlyTheirTableHot_AndTheClaimsAreBounded()
    {
        HotKeys keys = new(maxBytes: 100);
        for (int key = 0; key < 10; key++)
            keys.Add(KeyRange.OfKey("a", $"{key}"), isRequired: true);

        TurnOrder order = new();
        for (int lane = 0; lane <= TurnOrder.MaxClaims; lane++)
            order.Apply(TurnClaim.Read((Claim(lane, "ab") with { Keys = keys }).Encode()), TimeSpan.Zero);

        Assert.That((order.IsHot("a", "any"), order.IsHot("b", "0")), Is.EqualTo((true, false)));
        Assert.That(order.Count, Is.EqualTo(TurnOrder.MaxClaims));
    }

    private static string HoldersIn(TurnOrder order) =>
        string.Join(' ', Enumerable.Range(1, 3).Where(lane => order.PlaceOf(lane) is { HoldsTurn: true }));

    private static TurnClaim Claim(int lane, string tables)
    {
        TableSet set =
            tables == "*" ? TableSet.All : tables.Aggregate(TableSet.Empty, (all, name) => all.With($"{name}"));
        return TurnClaim.Read(new TurnClaim(lane, tables == "" ? TimeSpan.Zero : Second, set, new HotKeys(0)).Encode());
    }
}
