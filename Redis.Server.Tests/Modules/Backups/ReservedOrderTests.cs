using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>A backup is taken while several workers have reserved elements of one list, from either end.</summary>
internal sealed class ReservedOrderTests
{
    private static readonly (string Line, int Count)[] Pops =
    [
        ("BLPOP KEY 0", 1), ("BRPOP KEY 0", 1), ("BLMPOP 0 1 KEY LEFT COUNT 2", 2), ("BLMPOP 0 1 KEY RIGHT COUNT 2", 2),
    ];

    [Test]
    public void ARestoredList_HasItsElementsInTheOrderOfThePush([Values] bool isFromSnapshot)
    {
        // One list for each pair of pops, with a third pop that takes its last element.
        (string Key, string[] Pops, string[] Elements)[] lists =
        [
            .. from first in Pops.Index()
               from second in Pops.Index()
               let length = first.Item.Count + second.Item.Count + 1
               select ($"jobs{first.Index}{second.Index}", new[] { first.Item.Line, second.Item.Line, Pops[0].Line },
                   Enumerable.Range(1, length).Select(number => $"{number}").ToArray()),
        ];
        using SimulatedCluster cluster = SimulatedCluster.Start();
        for (int round = 0; round < 3; round++)
        {
            foreach ((string key, string[] pops, _) in lists)
                cluster[2].Connect().Send(pops[round].Replace("KEY", key, StringComparison.Ordinal));

            cluster.RunUntil(() => cluster[1].Server.Host.ApplyLoop.WaiterCount == (round + 1) * lists.Length);
            cluster.RunFor(5);
        }

        cluster[2].Pause();
        cluster[1].Connect().Pipeline([.. lists.Select(list => $"RPUSH {list.Key} {string.Join(' ', list.Elements)}")]);
        Assert.That(cluster[1].Call("DBSIZE"), Is.EqualTo("0"), "all elements are reserved");
        RdbExtras backup = new();
        new ReservationsPart(cluster[1].Server.Context).Save(backup);

        using LocalExecutor restored = new();
        new ReservationsPart(restored.Context).RestoreBackup(isFromSnapshot ? LoadAndSave(backup) : backup);

        foreach ((string key, string[] pops, string[] elements) in lists)
        {
            Assert.That(restored.Run("LRANGE", key, "0", "-1").Elements.Select(element => element.AsString),
                Is.EqualTo(elements), string.Join(", ", pops));
        }
    }

    /// <summary>The backup of a node that has its reservations from a snapshot.</summary>
    private static RdbExtras LoadAndSave(RdbExtras snapshot)
    {
        using LocalExecutor node = new();
        ReservationsPart part = new(node.Context);
        part.Restore(snapshot);
        RdbExtras backup = new();
        part.Save(backup);
        return backup;
    }
}
