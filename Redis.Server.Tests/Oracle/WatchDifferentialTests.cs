using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Redis.Server.Engine.Store;
using Redis.Server.Tests.Oracle.Families;

namespace Redis.Server.Tests.Oracle;

/// <summary>
/// The same commands count as modifying a watched key as in Redis. Each command is tried on a key among its arguments.
/// </summary>
[TestFixture(5, false)]
[TestFixture(15, true, Category = "Long")]
internal sealed class WatchDifferentialTests(int runs, bool isLong)
{
    private static IReadOnlyList<CommandFamily> Families => AllFamilies.List;

    [TestCaseSource(nameof(Families))]
    public void TheSameCommands_MakeAWatchDirty(CommandFamily family)
    {
        Gen<Request[]> sequences = Gen.Choose(1, 40)
            .SelectMany(length => Gen.ArrayOf(family.Requests, length));
        ReferenceRedis.CheckGenerated(runs, isLong, (redis, count) =>
            Prop.ForAll(Arb.From(sequences), sequence => Compare(sequence, redis)).Check(
                Config.QuickThrowOnFailure.WithMaxTest(count).WithStartSize(100).WithEndSize(100)
                    .WithReplay(20_260_101, 1)));
    }

    private static byte[] WatchedKey(Request request, int step) =>
        request.Args[Math.Min(step % 2 + 1, request.Args.Length - 1)];

    private static IEnumerable<string> WatchStates(int port, Request[] sequence)
    {
        using OracleConnection writer = new(port, 2), watcher = new(port, 2);
        writer.Run([new Request("FLUSHALL")]);
        for (int i = 0; i < sequence.Length; i++)
        {
            watcher.Run([new Request(["WATCH"u8.ToArray(), WatchedKey(sequence[i], i)])]);
            writer.Run([sequence[i]]);
            yield return watcher.Run([new Request("MULTI"), new Request("EXEC")])[1].IsNull ? "dirty" : "clean";
        }
    }

    private static void Compare(Request[] sequence, ReferenceRedis redis)
    {
        using LocalExecutor local = new() { Now = redis.TimeOf(sequence) };
        string[] states = redis.Ask(ReferenceRedis.Question(sequence, 2), port => [.. WatchStates(port, sequence)]);
        for (int i = 0; i < sequence.Length; i++)
        {
            Request request = sequence[i];
            byte[] key = WatchedKey(request, i);
            WatchSet watches = new();
            local.Databases.Watch(local.Keyspace, key, watches);
            bool isReportedOnlyHere = BitmapFamily.HasOverflowed(request, local.Run(request)) && watches.IsDirty;
            bool theirs = states[i] == "dirty";
            if (watches.IsDirty != theirs && !IsKnown(request) && !isReportedOnlyHere)
                Assert.Fail($"{string.Join('\n', sequence.Take(i + 1))}\nwatching {Request.Quote(key)}: dirty {watches.IsDirty}, in Redis {theirs}");
            local.Databases.Unwatch(watches);
        }
    }

    /// <summary>SPOP leaves different members on the two servers.</summary>
    private static bool IsKnown(Request request) => request.Name == "spop";
}
