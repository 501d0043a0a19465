using Embedding;
using NUnit.Framework;

namespace Raft.Core.Tests.Embedding;

/// <summary>The programs in docs/examples run, and docs/embedding.md shows the first one as it is.</summary>
public sealed class EmbeddingTests
{
    [TestCase("counter")]
    [TestCase("sqlite-counter")]
    [Category("Long")]
    public void NetworkCounterLosesNoWriteWhenANodeIsKilled(string example)
    {
        using TemporaryDirectory directory = new();
        string[] arguments = [typeof(Program).Assembly.Location, example];
        Assert.That(
            () => CounterProcesses.Check("dotnet", arguments, TestCluster.FreeAddresses(3), directory.Path),
            Throws.Nothing);
    }

    [Test]
    [Category("Long")]
    public async Task ConfigurationServiceReportsEveryChangeWhenANodeIsKilled()
    {
        using TemporaryDirectory directory = new();
        string[] arguments = [typeof(Program).Assembly.Location, "configuration"];
        await ConfigurationProcesses.CheckAsync("dotnet", arguments, TestCluster.FreeAddresses(6), directory.Path);
    }

    [Test]
    public void CounterCounts()
    {
        StringWriter output = new();
        Assert.That(ReplicatedCounter.Run(output), Is.EqualTo(55));
        Assert.That(output.ToString(), Does.Contain("10 additions are committed").And.Contain("node 2 leads now"));
    }

    [Test]
    public void DurableCounterResumesAfterARestart()
    {
        using TemporaryDirectory directory = new();
        using (DurableCounter counter = new(directory.Path))
        {
            for (int i = 1; i <= 10; i++)
                counter.Add(i);

            Assert.That(counter.Value, Is.EqualTo(55));
        }

        using DurableCounter restarted = new(directory.Path);
        restarted.Add(1);
        Assert.That(restarted.Value, Is.EqualTo(56));
    }

    [Test]
    public async Task ReplicaCounterResumesAfterASnapshotAndARestart()
    {
        using TemporaryDirectory directory = new();
        ReplicaCounter counter = ReplicaCounter.Start(directory.Path);
        using (counter.Node)
        {
            Assert.That(await counter.AddAsync(5), Is.EqualTo(5));
            Assert.That(await counter.Node.Snapshots.TakeAsync(keepsTail: false), Is.Null);
            Assert.That(await counter.AddAsync(2), Is.EqualTo(7));
        }

        ReplicaCounter restarted = ReplicaCounter.Start(directory.Path);
        using (restarted.Node)
            Assert.That(await restarted.ReadAsync(), Is.EqualTo(7));
    }

    [Test]
    public void ManualShowsTheFirstExampleVerbatim()
    {
        string page = File.ReadAllText(Path.Combine(SourceTree.Root, "docs", "embedding.md"));
        string program = File.ReadAllText(Path.Combine(SourceTree.Root, "docs", "examples", "NetworkCounter.cs"));
        Assert.That(page, Does.Contain($"```csharp\n{program.TrimEnd('\n')}\n```\n"));
    }
}
