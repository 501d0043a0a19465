using NUnit.Framework;
using Raft.Storage.Store;

namespace Raft.Core.Tests.Storage.Store;

/// <summary>What the replicated state keeps for watches, and how it frees expired keys.</summary>
internal sealed class ChangeHistoryTests
{
    private const int Megabyte = 1024 * 1024;

    [Test]
    public void AQuietTable_KeepsItsChanges_WhateverAnotherTableWrites([Values] bool isReloaded)
    {
        LoneStore lone = new();
        lone.Set("quiet", 0, 2);
        Flood(lone, "busy");
        if (isReloaded)
            lone.Reload();

        Assert.That(lone.ChangesAfter("quiet", 0), Is.EqualTo("+0 +1;"));
        Assert.That(lone.ChangesAfter("never written", 0), Is.Empty);
        Assert.That(lone.ChangesAfter("busy", 2), Is.Null);
    }

    [Test]
    public void ASnapshotWithoutTheTablesHistories_HasTheSameDigest_AndKnowsOnlyTheLatestChanges()
    {
        LoneStore lone = new();
        lone.Set("quiet", 0, 2);
        Flood(lone, "busy");
        byte[] asIn0150 = LoneStore.Save(lone.Store, isDigest: true);

        ReplicatedStore loaded = StoreSnapshot.Read(new MemoryStream(asIn0150));

        Assert.That(LoneStore.Save(loaded, isDigest: true).SequenceEqual(asIn0150));
        Assert.That(LoneStore.Save(lone.Store, isDigest: false).StartsWith(asIn0150),
            "release 0.15.0 ignores the rest");
        Assert.That(loaded.History.ChangesAfter("quiet", 2), Is.Null);
        Assert.That(loaded.History.ChangesAfter("quiet", loaded.History.Base), Is.Empty);
    }

    [Test]
    public void AVersionThatARestoreHasLost_IsRefused_AlsoForAQuietTable()
    {
        LoneStore lone = new();
        lone.Set("quiet", 0, 1);
        lone.Term = 1L << 41;
        lone.Set("busy", 0, 1);
        Assert.That((lone.ChangesAfter("quiet", 1), lone.ChangesAfter("quiet", 2)), Is.EqualTo(("", (string?)null)));

        Flood(lone, "busy");
        lone.Reload();
        Assert.That(lone.ChangesAfter("quiet", 2), Is.Null);
        Assert.That(lone.ChangesAfter("quiet", lone.Term), Is.Empty);
    }

    [Test]
    [LongInGate]
    public void TablesThatComeAndGo_LeaveABoundedHistory_AndATableWithRowsStillResumes()
    {
        LoneStore lone = new();
        lone.Set("settings", 0, 1);
        for (int table = 0; table < 12_000; table++)
        {
            lone.Set($"{table}", 0, 1, length: 20_000);
            lone.Commit(($"{table}", "0", null, 0));
        }

        TableChanges[] tables = lone.Store.History.ChangesOfAllTables();
        long cost = tables.Sum(table => table.Changes.All().Sum(change => change.Cost));
        Assert.That(cost, Is.LessThan(ChangeHistory.MaxBytes + ChangeHistory.MaxOlderCost + Megabyte));
        Assert.That(lone.Store.State.Tables.Select(table => table.Name), Is.EqualTo(["settings"]));
        Assert.That(lone.ChangesAfter("settings", 1), Is.Empty);
    }

    [Test]
    public void EmptyTables_AreForgotten_WithoutHidingTheirLostChanges()
    {
        ChangeHistory history = new(hasRows: name => name == "settings");
        history.LimitTo(8000);
        history.Add(new StoreItem("settings", "", [], Version: 1, Stamp: 1));
        for (int version = 2; version < 10_000; version++)
            history.Add(new StoreItem($"{version}", "", Value: null, version, Stamp: version));

        Assert.That(history.ChangesOfAllTables(), Has.Length.LessThan(3 * ChangeHistory.KeptEmptyTables));
        Assert.That(history.ChangesAfter("2", 1), Is.Null);
        Assert.That(history.ChangesAfter("settings", 1), Is.Empty);
    }

    [Test]
    public void ATransaction_EndsOnlyOnceItsTableHasNoExpiredKey([Values] bool isReloaded)
    {
        LoneStore lone = new() { ApplicationVersion = null };
        lone.Commit(("holders", "ann", 1, 5), ("pair", "left", 1, 5), ("pair", "right", 1, 5));
        lone.Time += 5;
        lone.Commit(("holders", "bob", 1, 0), ("other", "a", 1, 0));
        if (isReloaded)
            lone.Reload();

        Assert.That(lone.ChangesAfter("holders", 0), Is.EqualTo("+ann; +bob"), "protocol 10 removes nothing");
        Assert.That(lone.ChangesAfter("other", 0), Is.EqualTo("+a;"));
        lone.Apply((byte)StoreEntryKind.Expire);
        Assert.That(lone.ChangesAfter("holders", 0), Is.EqualTo("+ann; +bob -ann;"));
        Assert.That(lone.ChangesAfter("pair", 0), Is.EqualTo("+left +right; -left -right;"));
    }

    [Test]
    public void AFewExpiredKeys_DoNotWaitForTheManyOfAnotherTable([Values] bool isWritten)
    {
        LoneStore lone = new();
        lone.Set("cache", 0, 3 * ReplicatedStore.MaxExpiredPerEntry, lifetime: 4);
        lone.Commit(("holders", "ann", 1, 5));
        lone.Time += 5;

        _ = isWritten ? lone.Commit(("holders", "bob", 1, 0)) : lone.Apply((byte)StoreEntryKind.ExpireByTable);

        Assert.That(lone.ChangesAfter("holders", 0), Is.EqualTo(isWritten ? "+ann; -ann; +bob;" : "+ann; -ann;"));
        Assert.That(lone.Store.State.FindTable("cache")!.Rows, Is.GreaterThan(ReplicatedStore.MaxExpiredPerEntry));
    }

    [Test]
    public void ExpiredKeys_AreFreedAsFastAsOthersAreWritten_AlikeAfterASnapshot([Values] bool isOneTable)
    {
        LoneStore lone = new(), reloaded = new();
        for (int round = 0; round < 20; round++)
        {
            foreach (LoneStore store in (LoneStore[])[lone, reloaded])
            {
                store.Set(isOneTable ? "cache" : $"minute {round}", round * 450, count: 500, lifetime: 1);
                store.Time++;
            }

            reloaded.Reload();
        }

        Assert.That(lone.Store.State.Items.Count(), Is.EqualTo(500));
        Assert.That(lone.Store.State.Bytes, Is.EqualTo(lone.Store.State.Items.Sum(item => item.Cost)));
        Assert.That(LoneStore.Save(reloaded.Store, isDigest: false).SequenceEqual(LoneStore.Save(lone.Store, false)));
    }

    [Test]
    public void AnExpiredKeyThatWasSetAgain_IsNotRemoved()
    {
        LoneStore lone = new() { ApplicationVersion = null };
        lone.Set("t", 0, 3, lifetime: 1);
        lone.Time++;
        lone.Set("t", 1, 1);

        lone.Apply((byte)StoreEntryKind.ExpireByTable);

        Assert.That(lone.ChangesAfter("t", 3), Is.EqualTo("-1 +1 -0 -2;"));
    }

    private static void Flood(LoneStore lone, string table)
    {
        for (int round = 0; round < 40; round++)
            lone.Set(table, 0, 1, length: Megabyte);
    }
}
