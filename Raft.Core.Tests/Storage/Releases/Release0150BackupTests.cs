using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Releases;

/// <summary>The backup of <see cref="Release0150StoreTests"/>, read without a node.</summary>
public sealed class Release0150BackupTests() : StoredRelease(Released.V0150)
{
    [Test]
    public async Task TheBackup_HasItsTables_AsTypedValuesAndAsJson()
    {
        await using FileStream backup = File.OpenRead(PathOf("shop.backup"));

        var (tables, count, ann, leases) = await new RaftStore().ReadBackupAsync(backup, tx => (
            tx.GetTables(), tx.GetValueOrDefault(new RaftTable<long>("counters"), "hot"),
            tx.GetRow("customers", "log/ann")!, tx.ScanRows("leases", "log/").ToList()));

        Assert.That(tables.Select(table => $"{table.Name} {table.Rows}"),
            Is.EquivalentTo(["counters 3", "customers 4", "leases 6"]));
        Assert.That(count, Is.EqualTo(60));
        Assert.That(ann.Json, Does.StartWith("{\"Name\":\"Ann\"").And.Not.Contain("$notes"));
        Assert.That(leases.Select(row => $"{row.Key} {row.Json} {row.ExpiresAt?.Day}"),
            Is.EqualTo(["log/day \"ann\" 2", "log/kept \"bob 2\" ", "log/minutes \"dee\" 1"]));
    }
}
