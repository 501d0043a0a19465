using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Memory;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Memory;

namespace Redis.Server.Tests.Frontend.Memory;

/// <summary>A process with a memory limit, as in a container, sets maxmemory low enough to leave headroom.</summary>
[TestFixture]
internal sealed class HeapShareTests
{
    private const long Limit = 456L << 20; // the heap in a container of 512 MB

    [Test]
    public void MaxMemory_IsWellBelowTheLimit_AndNotWrittenToTheFile()
    {
        ServerOptions options = Started();
        Assert.That(options.Data.MaxMemory, Is.EqualTo(312L << 20));
        Assert.That(options.Raft.LogMaxCacheSize, Is.EqualTo(Limit / 24));
        Assert.That(ConfigRewrite.Rewrite("", options.Table), Does.Not.Contain("maxmemory").And.Not.Contain("cache"),
            "the container may be larger tomorrow");
    }

    [TestCase("0", 0)]
    [TestCase("480mb", 480L << 20)]
    [TestCase("5gb", 5L << 30)]
    public void AnExplicitSetting_TakesPrecedence(string text, long bytes)
    {
        ServerOptions options = Started("--maxmemory", text);
        Assert.That(options.Data.MaxMemory, Is.EqualTo(bytes));
        Assert.That(ConfigRewrite.Rewrite("", options.Table), Does.Contain($"maxmemory {text}\n"));
    }

    [Test]
    public void ARewrite_RemovesALimitThatHasEnded() => Assert.That(
        ConfigRewrite.Rewrite("maxmemory 480mb\n", Started().Table), Does.Not.Contain("maxmemory"));

    [Test]
    public void WithoutALimit_NothingChanges()
    {
        ServerOptions options = new(ModuleList.All);
        HeapBudget.Apply(options, new NodeHeap(Limit, IsLimited: false));
        Assert.That(options.Table.All.Where(option => !option.IsDefault), Is.Empty);
        Assert.That(options.Data.MaxMemory, Is.Zero);
    }

    [TestCase(128, 96)]
    [TestCase(256, 208)]
    [TestCase(512, 456)]
    [TestCase(4096, 3928)]
    public void TheHeap_TakesMostOfAContainer_AndTellsItsSize(long container, long heap) => Assert.That(
        (HeapBudget.HeapFor(container << 20), HeapBudget.ContainerFor(heap << 20)),
        Is.EqualTo((heap << 20, container << 20)));

    [Test]
    public void TheContainerGivesTheDefault_OnlyUntilTheGroupDerivesIt()
    {
        ServerOptions options = new(ModuleList.All);
        HeapBudget.Apply(options, new NodeHeap(Limit, IsLimited: true));
        Assert.That(options.Data.MaxMemoryIn(GroupVersion.MajorityMemory), Is.Zero);
        Assert.That(options.Data.MaxMemoryIn(GroupVersion.Oldest), Is.EqualTo(312 << 20), "a node without a group");
    }

    [Test]
    public void AllThatANodeMayHold_CanBeRestoredIntoOneOfItsSize([Range(64, 1024, 32)] long heap) => Assert.That(
        HeapBudget.DataCapacity(heap << 20),
        Is.InRange(MemoryRules.Of(GroupVersion.Newest).HardLimit(heap << 20), (heap << 20) / 4 * 3));

    [TestCase(42, 128)]
    [TestCase(126, 256)]
    [TestCase(312, 512)]
    public void TheAdvisedContainer_IsTheSmallestThatTakesWrites(long data, long container)
    {
        Assert.That(HeapBudget.ContainerMegabytesFor((data << 20) - 1), Is.EqualTo(container));
        Assert.That(HeapBudget.ContainerMegabytesFor(data << 20), Is.EqualTo(container + 16));
    }

    [TestCase("auto", long.MaxValue, 19 << 20)]
    [TestCase("auto", 32 << 20, 4 << 20)]
    [TestCase("100mb", 32 << 20, 100 << 20)]
    public void ALogInMemory_IsSmallWhateverTheData_UnlessItsSizeIsSet(string setting, long disk, long expected)
    {
        ServerOptions options = Started("--raft.log-max-file-size", setting);
        MemoryDirectory.Apply(options, disk);
        Assert.That((options.Raft.LogLimitAfter(0), options.Raft.LogLimitAfter(Limit)),
            Is.EqualTo((expected, expected)));
        Assert.That(ConfigRewrite.Rewrite("", options.Table), Does.Not.Contain("periodic"));
    }

    [Test]
    public void ALogInMemory_KeepsItsUsualSize_WithoutAHeapLimit()
    {
        ServerOptions options = CommandLine.Parse(ModuleList.All, [], TextReader.Null);
        options.Heap = new NodeHeap(Limit, IsLimited: false);
        long usual = options.Raft.LogLimitAfter(Limit);

        MemoryDirectory.Apply(options, 32 << 20);

        Assert.That(options.Raft.LogLimitAfter(Limit), Is.EqualTo(usual));
    }

    [Test]
    [LongInGate] // it collects the heap of all tests
    public void ALoad_IsEnded_BeforeItTakesTheLastOfTheHeap()
    {
        HeapGuard guard = new();

        Assert.That(() => guard.OnAllocating(1 << 20), Throws.Nothing);
        Assert.That(() => guard.OnAllocating(NodeHeap.OfProcess.Bytes - (1 << 20)),
            Throws.TypeOf<InsufficientMemoryException>());
    }

    private static ServerOptions Started(params string[] arguments)
    {
        ServerOptions options = CommandLine.Parse(ModuleList.All, arguments, TextReader.Null);
        HeapBudget.Apply(options, new NodeHeap(Limit, IsLimited: true));
        return options;
    }
}
