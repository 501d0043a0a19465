using NUnit.Framework;
using Raft.Core;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Snapshots;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Tools;

/// <summary>Which of two snapshots <c>recover</c> takes for the node's, if nothing has recorded its name.</summary>
internal sealed class SurvivorSnapshotTests
{
    private const string Own = "11111111111111111111111111111111";
    private const string Foreign = "22222222222222222222222222222222";

    [TestCase("own.rdb", "dump.rdb", Foreign, 9, ExpectedResult = "own.rdb")]
    [TestCase("dump.rdb", "other.rdb", Foreign, 9, ExpectedResult = "dump.rdb")]
    [TestCase("dump.rdb", "other.rdb", Own, 1, ExpectedResult = "dump.rdb")]
    [TestCase("dump.rdb", "other.rdb", Own, 9, ExpectedResult = null)]
    [TestCase("own.rdb", "other.rdb", Own, 1, ExpectedResult = null)]
    [TestCase("own.rdb", "own.rdb.copy", Own, 9, ExpectedResult = "own.rdb")]
    [TestCase("own.rdb", "other.tmp", Own, 9, ExpectedResult = "own.rdb")]
    public string? ASecondSnapshot_CountsOnlyIfItMayBeTheNodes(string first, string second, string cluster, int index)
    {
        using TemporaryDirectory directory = new();
        Write(directory[first], Own, index: 5);
        Write(directory[second], cluster, index);
        string[] arguments = ["--dir", Path.GetDirectoryName(directory[first])!];
        ServerOptions options = CommandLine.Parse(ModuleList.All, arguments, TextReader.Null);

        return SurvivorFiles.Find(options.Directory, options, arguments, Own, out _)?.Snapshot;
    }

    private static void Write(string path, string cluster, int index)
    {
        RdbExtras extras = [];
        new SnapshotFields(new EntryId(1, index), 0, cluster, ClusterConfiguration.Empty).AddTo(extras);
        SnapshotSink sink = new();
        using SnapshotView view = SnapshotView.Begin(new Databases(), extras, sink, compress: false);
        while (!view.Step(1000))
        {
        }

        using FileStream file = File.Create(path);
        sink.WriteTo(file);
    }
}
