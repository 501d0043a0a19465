using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>A function runs on a follower's stale state, which the leader has changed meanwhile.</summary>
internal sealed class ValidationTests
{
    private static readonly RaftTable<int> Numbers = new("numbers");

    private static readonly Dictionary<string, Func<RaftTransaction, string>> Reads = new()
    {
        ["b"] = tx => $"{tx.GetValueOrDefault(Numbers, "b")}",
        ["absent c"] = tx => $"{tx.ContainsKey(Numbers, "c")}",
        ["all"] = tx => string.Join(' ', tx.Scan(Numbers)),
        ["first two"] = tx => string.Join(' ', tx.Scan(Numbers).Take(2)),
        ["last two"] = tx => string.Join(' ', tx.Scan(Numbers, descending: true).Take(2)),
        ["first, and f"] = tx => $"{tx.Scan(Numbers).First()} {tx.GetValueOrDefault(Numbers, "f")}",
        ["empty range"] = tx => $"{tx.Scan(Numbers, "c").Any()}",
    };

    /// <summary>The keys are b, d and f. "+x" sets a key, and "-x" removes it.</summary>
    [TestCase("b", "+b", true)]
    [TestCase("b", "-b", true)]
    [TestCase("b", "+d -f +a", false)]
    [TestCase("absent c", "+c", true)]
    [TestCase("absent c", "+c -c", false)]
    [TestCase("all", "+z", true)]
    [TestCase("all", "+d", true)]
    [TestCase("all", "-f", true)]
    [TestCase("all", "-d +e", true)]
    [TestCase("first two", "+a", true)]
    [TestCase("first two", "+d", true)]
    [TestCase("first two", "+e +f", false)]
    [TestCase("last two", "+z", true)]
    [TestCase("last two", "+d", true)]
    [TestCase("last two", "+c -b", false)]
    [TestCase("first, and f", "+f", true)]
    [TestCase("first, and f", "+d", false)]
    [TestCase("empty range", "+c1", true)]
    [TestCase("empty range", "+d +b1", false)]
    public void AFunction_RunsAgain_ExactlyIfWhatItReadHasChanged(string read, string changes, bool isConflict)
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        foreach (string ending in (string[])["writes", "returns", "throws"])
        {
            cluster[2].Write(tx =>
            {
                tx.Scan(Numbers).ToList().ForEach(item => tx.Remove(Numbers, item.Key));
                Array.ForEach(["b", "d", "f"], key => tx.Set(Numbers, key, 1));
            });
            cluster.Network.Cut(1, 2);
            foreach (string change in changes.Split(' '))
                cluster[1].Write(tx => Change(tx, change));

            string expected = cluster[1].Query(Reads[read]);
            int runs = 0;
            Task<string> call = cluster[2].BeginTransaction(tx =>
            {
                runs++;
                string seen = Reads[read](tx);
                if (ending != "returns")
                    tx.Set(new RaftTable<string>("seen"), "", seen);

                return ending == "throws" ? throw new FormatException(seen) : seen;
            });
            cluster.RunUntil(() => runs == 1);
            cluster.Network.Heal();
            cluster.RunUntil(() => call.IsCompleted);

            Assert.That(call.Exception?.InnerException?.Message ?? call.Result, Is.EqualTo(expected), ending);
            Assert.That(runs, Is.EqualTo(isConflict ? 2 : 1), ending);
        }
    }

    [Test]
    public void ARead_AtALaggingFollower_RunsOnce_OnCurrentData()
    {
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3);
        cluster.Network.Cut(1, 2);
        cluster[1].Transact(tx => tx.Increment(Numbers, "a"));
        List<int> seen = [];
        Task<bool> read = cluster[2].Launch(store => store.ReadAsync(tx =>
        {
            seen.Add(tx.GetValueOrDefault(Numbers, "a"));
            return true;
        }));
        cluster.RunFor(50);
        cluster.Network.Heal();

        cluster.Await(read);
        Assert.That(seen, Is.EqualTo([1]));
    }

    [Test]
    public void AnUncontendedWrite_TakesOneRoundTrip([Values(1, 2)] int node)
    {
        TimeSpan oneWay = TimeSpan.FromMilliseconds(20);
        using SimulatedNodes<long> cluster = SimulatedStores.Start(3, settings: new() { LinkDelay = oneWay });
        cluster.RunFor(3000);
        cluster[node].Transact(tx => tx.Increment(Numbers, "a"));

        TimeSpan began = cluster.Now;
        cluster[node].Transact(tx => tx.Increment(Numbers, "a"));

        Assert.That(cluster.Now - began, Is.InRange(2 * oneWay, 2.5 * oneWay));
    }

    private static void Change(RaftTransaction tx, string change)
    {
        if (change[0] == '+')
            tx.Set(Numbers, change[1..], 2);
        else
            tx.Remove(Numbers, change[1..]);
    }
}
