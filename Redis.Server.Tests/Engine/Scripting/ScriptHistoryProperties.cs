using NUnit.Framework;
using Raft.Core;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Snapshots;

namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>
/// A log of generated scripts gives the same replies and data on a new engine, on one that has a past and serves reads
/// in between, and on one that loads a snapshot and replays the rest.
/// </summary>
[TestFixture]
internal sealed class ScriptHistoryProperties
{
    private const int Entries = 30;

    [TestCase(1)]
    [TestCase(2, Category = LongInGateAttribute.Categories)]
    public void Scripts_DependOnlyOnTheLog(int runs) => Check(firstRun: 0, runs);

    [Test]
    [Category("Long")]
    public void ManyScripts_DependOnlyOnTheLog() => Check(firstRun: 100, TestScale.Of(15));

    private static void Check(int firstRun, int runs)
    {
        for (int run = firstRun; run < firstRun + runs; run++)
            CheckLog(unchecked(((int)TestDefaults.Seed * 1_000_003) + run));
    }

    private static void CheckLog(int seed)
    {
        Random random = new(seed);
        WastefulScripts scripts = new(random, size: 5000);

        // Low limits bring collections, pauses and stops into short scripts.
        (long Instructions, long Memory) limits = (random.Next(2) == 0 ? 300_000 : 5_000_000, 1 << random.Next(20, 23));
        using LocalExecutor leader = Create(limits), busy = Create(limits), restarted = Create(limits);
        foreach (int version in (int[])[GroupVersion.Oldest, GroupVersion.Newest - 1, GroupVersion.Newest])
        {
            busy.Version = version;
            ServeRead(busy, "return {pcall(cjson.encode, _G)}");
        }

        List<Applied> log = [];
        int snapshotAt = random.Next(Entries);
        for (int i = 0; i < Entries; i++)
        {
            if (i == snapshotAt)
                LoadSnapshot(leader, restarted);
            foreach (Request request in NextRequests(random, scripts, i))
            {
                List<ScriptVerdict> verdicts = [];
                leader.Scripts.Monitor.Host = new ScriptedVerdicts(() =>
                {
                    verdicts.Add(leader.Scripts.Monitor.LocalVerdict);
                    return verdicts[^1];
                });
                Applied applied = new(request, leader.Run(request).ToString(), verdicts);
                Assert.That(applied.Reply, Does.Not.Contain("Error compiling").And.Not.Contain("internal error"));
                if (i >= snapshotAt)
                    log.Add(applied);
                for (int reads = random.Next(3); reads > 0; reads--)
                    ServeRead(busy, scripts.Next());
                Follow(busy, applied, $"seed {seed}, with reads");
            }
        }

        log.ForEach(applied => Follow(restarted, applied, $"seed {seed}, after a snapshot"));
        Assert.That(Digest.Of(busy.Databases), Is.EqualTo(Digest.Of(leader.Databases)), $"seed {seed}");
        Assert.That(Digest.Of(restarted.Databases), Is.EqualTo(Digest.Of(leader.Databases)), $"seed {seed}");
    }

    private static Request[] NextRequests(Random random, WastefulScripts scripts, int entry)
    {
        Request call = new("FCALL", "f", "1", "k", "an argument");
        return entry == 0 || random.Next(8) == 0
            ? [new("FUNCTION", "LOAD", "REPLACE",
                $"#!lua name=l\nredis.register_function('f', function(KEYS, ARGV) {scripts.Next()} end)"), call]
            : [random.Next(8) == 0 ? call : new("EVAL", scripts.Next(), "1", "k", "an argument")];
    }

    // The clock is small, so that os.clock shows every instruction.
    private static LocalExecutor Create((long Instructions, long Memory) limits) =>
        new() { Now = 1, ScriptInstructions = limits.Instructions, ScriptMemory = limits.Memory };

    private static void ServeRead(LocalExecutor node, string script)
    {
        EntryId last = node.LastEntry;
        node.Scripts.Monitor.Host = null;
        node.RunRaw(new Request("EVAL_RO", script, "0", "only", "here"));
        node.LastEntry = last;
    }

    private static void Follow(LocalExecutor node, Applied applied, string where)
    {
        Queue<ScriptVerdict> verdicts = new(applied.Verdicts);
        int pauses = 0;
        node.Scripts.Monitor.Host =
            new ScriptedVerdicts(() => ++pauses > applied.Verdicts.Count ? ScriptVerdict.Continue : verdicts.Dequeue());
        Assert.That((node.Run(applied.Request).ToString(), pauses), Is.EqualTo((applied.Reply, applied.Verdicts.Count)),
            () => $"{where}: {applied.Request}");
    }

    private static void LoadSnapshot(LocalExecutor from, LocalExecutor to)
    {
        RdbExtras extras = new();
        from.Scripts.Cache.Save(extras);
        from.Scripts.Libraries.Save(extras);
        SnapshotSink sink = new(long.MaxValue);
        using SnapshotView view = SnapshotView.Begin(from.Databases, extras, sink, compress: true);
        while (!view.Step(int.MaxValue))
        {
        }

        using MemoryStream file = new();
        sink.WriteTo(file);
        file.Position = 0;
        RdbReader reader = new(file, new DataOptions());
        Databases loaded = new();
        reader.Load(loaded);
        to.Databases.ReplaceWith(loaded);

        // As on a node that starts, the libraries come before the group version.
        to.Version = GroupVersion.Oldest;
        to.Scripts.Cache.Restore(reader.Extras);
        to.Scripts.Libraries.Restore(reader.Extras);
        (to.Version, to.LastEntry) = (from.Version, from.LastEntry);
    }

    private sealed record Applied(Request Request, string Reply, List<ScriptVerdict> Verdicts);
}
