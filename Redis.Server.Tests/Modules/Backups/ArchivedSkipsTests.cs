using NUnit.Framework;
using Redis.Server.Modules.Backups;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>Several groups share a store, and their logs have the same indexes.</summary>
internal sealed class ArchivedSkipsTests
{
    private const string One = "0000aaaa", Other = "0000aaab";

    private static readonly EntryPart[] Parts = [new(7, 0), new(7, 1), new(1_000_000_000_000, EntryPart.Whole)];

    [Test]
    public void EachGroup_StoresAndFindsExactlyItsOwnSkips()
    {
        foreach ((EntryPart[] first, EntryPart[] second) in Subsets().SelectMany(_ => Subsets(), (a, b) => (a, b)))
        {
            SimulatedStore store = new() { Latency = TimeSpan.Zero };
            for (int term = 1; term <= 2; term++)
            {
                Lead(store, One, term, first);
                Lead(store, Other, term, second);
            }

            using StoreHistory history = new(store, default);
            Assert.That(history.ListRanges().All, Is.Empty); // fetches the names
            Assert.That(history.FindSkips(One).Select(Show), Is.EquivalentTo(first.Select(Show)));
            Assert.That(history.FindSkips(Other).Select(Show), Is.EquivalentTo(second.Select(Show)));
        }
    }

    [TestCase($"archive-{One}-skip-000000000007-0")]
    [TestCase($"archive-{One}-skip-000000000007-256-1")]
    [TestCase($"archive-{One}-skip-+7-0-1")]
    [TestCase($"archive-{One}-keep-000000000007-0-1")]
    [TestCase($"archive-{One}0-skip-000000000007-0-1")]
    [TestCase($"copy-{One}-skip-000000000007-0-1")]
    public void ASimilarName_IsNoSkip(string name) => Assert.That(ArchivedSkips.Parse([name], One), Is.Empty);

    private static IEnumerable<EntryPart[]> Subsets() => Enumerable.Range(0, 1 << Parts.Length)
        .Select(bits => Parts.Where((_, bit) => (bits & (1 << bit)) != 0).ToArray());

    private static void Lead(SimulatedStore store, string group, long term, EntryPart[] skipped)
    {
        ArchivedSkips skips = new(store, group, term);
        skips.OnListed(StoreListing.Read(store).Names);
        skips.Store(skipped);
    }

    private static string Show(EntryPart part) => $"{part.Index}/{part.Ordinal}";
}
