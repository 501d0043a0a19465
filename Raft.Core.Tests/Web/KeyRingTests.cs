using Microsoft.AspNetCore.DataProtection;
using Microsoft.AspNetCore.DataProtection.KeyManagement;
using Microsoft.Extensions.DependencyInjection;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Web;

[Category("Threads")]
internal sealed class KeyRingTests() : FreshStores(3)
{
    [Test]
    public async Task WhatOneNodeProtects_AnotherReads_AlsoAfterTheFirstHasStopped()
    {
        await using ServiceProvider first = ServicesAt(1), second = ServicesAt(2);
        string cookie = first.GetDataProtector("cookie").Protect("ann");
        await Cluster.StopAsync(1);

        Assert.That(second.GetDataProtector("cookie").Unprotect(cookie), Is.EqualTo("ann"));
    }

    /// <summary>Data Protection generates a key in these steps, and then caches the ring for a day.</summary>
    [Test]
    public void NodesThatAllFindNoKey_EndWithTheSameOne_AndLaterKeysAreAdded()
    {
        using ServiceProvider first = ServicesAt(0), second = ServicesAt(1);
        IKeyManager[] nodes = [first.GetRequiredService<IKeyManager>(), second.GetRequiredService<IKeyManager>()];
        Assert.That(nodes.SelectMany(node => node.GetAllKeys()), Is.Empty);

        Guid winner = Generate(nodes[0]);
        Generate(nodes[1]);
        Assert.That(nodes.SelectMany(node => node.GetAllKeys()).Select(key => key.KeyId), Is.EqualTo([winner, winner]));

        nodes[1].RevokeKey(winner);
        Guid next = Generate(nodes[1]);
        Assert.That(nodes[0].GetAllKeys().Select(key => (key.KeyId, key.IsRevoked)),
            Is.EquivalentTo([(winner, true), (next, false)]));
    }

    [Test]
    public async Task NodesThatStartTogether_ReadEachOthersCookies_WithTheOnlyKey()
    {
        await using ServiceProvider first = ServicesAt(0), second = ServicesAt(1), third = ServicesAt(2);
        IDataProtector[] nodes = [.. new[] { first, second, third }.Select(node => node.GetDataProtector("cookie"))];

        string[] cookies = await Task.WhenAll(nodes.Select(node => Task.Factory.StartNew(
            () => node.Protect("ann"), default, TaskCreationOptions.LongRunning, TaskScheduler.Default)));

        Assert.That(nodes.SelectMany(node => cookies.Select(node.Unprotect)), Is.All.EqualTo("ann"));
        Assert.That(first.GetRequiredService<IKeyManager>().GetAllKeys(), Has.Count.EqualTo(1));
    }

    private static Guid Generate(IKeyManager node) =>
        node.CreateNewKey(DateTimeOffset.UtcNow, DateTimeOffset.UtcNow.AddDays(90)).KeyId;

    private ServiceProvider ServicesAt(int node) => new ServiceCollection().AddKeyedSingleton("eu", Stores[node])
        .AddDataProtection().PersistKeysToRaftStore("eu").Services.BuildServiceProvider();
}
