using System.Text;
using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Raft.Core;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.PubSub;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Protocol;
using Redis.Server.Tests.Oracle.Families;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// What leaves an engine, over generated logs. No cluster runs, so every command is reached, and no node is quick to
/// claim its reservations or to remove its waiters: snapshots have several of each.
/// </summary>
[Category(ScheduleProperty.Category)]
public sealed class GeneratedLogProperties
{
    private const int Steps = 200;

    private static readonly Gen<Request> Queues =
        from key in Gen.Elements("q1", "q2")
        from number in Gen.Choose(1, 9)
        from line in Gen.Elements($"RPUSH {key} a{number} b{number}", $"LPUSH {key} c{number}", $"BLPOP {key} q1 0",
            $"BRPOP {key} 0.0{number}", $"BLMPOP 0 2 q2 {key} RIGHT COUNT 2", $"BLMOVE {key} q2 LEFT RIGHT 0",
            $"BRPOPLPUSH q1 {key} 0", $"ZADD zq {number} m{number} 1 n", "BZPOPMIN zq 0", "BZMPOP 0 1 zq MAX COUNT 2",
            "XGROUP CREATE xq g 0 MKSTREAM", $"XADD xq * n {number}", "XREAD BLOCK 0 STREAMS xq $",
            $"XREADGROUP GROUP g c{number % 3} BLOCK 0 {(number > 5 ? "NOACK " : "")}STREAMS xq >",
            $"RENAME {key} q2", $"MOVE {key} 1", $"PEXPIRE {key} {number}0")
        select Request.Parse(line);

    private static readonly Gen<Request> Others =
        from key in Gen.Elements("a", "b", "c")
        from number in Gen.Choose(1, 5)
        from line in Gen.Elements($"PEXPIRE {key} {number}0", $"HPEXPIRE {key} {number}0 FIELDS 2 a b",
            $"PERSIST {key}", $"SET {key} {number} PX 100000",
            $"SCRIPT LOAD \"return {number}\"", $"EVAL \"return redis.call('del', 'x{number}')\" 0",
            $"FUNCTION LOAD REPLACE \"#!lua name={key}\\nredis.register_function('{key}{number}', function() end)\"",
            $"FUNCTION DELETE {key}", $"RAFT.DELUSER {key} {number % 2}", "RAFT.SETUSER default 0 0 \"\" resetpass",
            $"RAFT.SETUSER {key} 0 0 \"\" on %R~{number}* &{number} +@read -get \"(~q{number} +blpop)\"")
        select Request.Parse(line);

    private enum Kind
    {
        Plain,
        Token,
        Script,
        Transaction,
        Watching,
        Pause,
        Election,
        Restart,
        Claim,
        Release,
        Options,
        Subscribers,
    }

    private static IEnumerable<string> Subjects => AllFamilies.List.Select(family => family.Name).Append("queues");

    [Test]
    [LongInGate(DefaultCases = 2)]
    public void ASnapshotAndAReplica_HaveTheEnginesState([ValueSource(nameof(Subjects))] string subject) =>
        Check(subject, cases: subject is "queues" ? 3 : 1);

    [Test]
    [Category("Long")]
    public void TheSame_ForMoreLogs([ValueSource(nameof(Subjects))] string subject) => Check(subject, TestScale.Of(2));

    private static void Check(string subject, int cases)
    {
        Gen<Request> own = AllFamilies.List.FirstOrDefault(family => family.Name == subject)
            ?.Requests ?? Queues;
        Gen<Request> any = Gen.OneOf(AllFamilies.List.Select(family => family.Requests));
        Gen<Step> step =
            from kind in Gen.Frequency((4, Gen.Constant(Kind.Plain)), (2, Gen.Elements(Enum.GetValues<Kind>())),
                (2, Gen.Elements(Kind.Token, Kind.Script, Kind.Transaction)))
            from number in Gen.Choose(0, 99)
            from request in Gen.Frequency((16, own), (2, any), (1, Queues), (2, Others)).Where(IsWrite)
            select new Step(kind, number, request);
        Prop.ForAll(Arb.From(step.ArrayOf(Steps), ScheduleProperty.Shorten), Run)
            .Check(TestDefaults.Properties.WithMaxTest(cases).WithQuietOnSuccess(true));
    }

    private static bool IsWrite(Request request) => Workload.IsCheap(request)
        && (Workload.Table.Find(request.Args[0]) is { Handler: not null, MayWrite: true }
            || request.Name is "xgroup" or "xread" or "script" or "function" or "raft.setuser" or "raft.deluser");

    private static void Run(Step[] steps)
    {
        List<LogEntry> log = [];
        using OracleEngine engine = new(log, file: null);
        engine.Context.Version = GroupVersion.Newest;
        using SnapshotTwin twin = new(log, engine, snapshotEvery: 8, seed: steps.Sum(step => step.Number));
        using EffectReplica replica = new(engine, compareEvery: 1);
        ChangeStreamChecker changes = new(log, engine) { ComparesValues = true };
        (long term, long time) = (1, SimulatedTime.Start.ToUnixTimeMilliseconds());
        long[] sessions = [1L << 32, 2L << 32, 3L << 32];
        Append(EntryType.Noop, []);
        if (steps is [{ Number: < 50 }, ..])
        {
            DataOptions recording = new() { ChangeStream = new(ChangeStreamChecker.Key, MaxLength: 30) };
            Append(EntryType.Application, [EntryPayload.Options, .. DataOptionsCodec.Encode(recording)]);
        }

        foreach (Step step in steps)
        {
            int node = step.Number % sessions.Length;
            term += step.Kind == Kind.Election ? 1 : 0;
            time += step.Kind == Kind.Pause ? step.Number * step.Number : 1;
            sessions[node] += step.Kind == Kind.Restart ? 1 : 0;
            if (step.Kind == Kind.Election)
            {
                Append(EntryType.Noop, []);
                continue;
            }

            // Few generated commands set a time to live, but every command has to keep or clear it.
            if (step is { Kind: <= Kind.Transaction, Number: < 30, Request.Args: [_, byte[] key, ..] })
            {
                Request expire = new("PEXPIRE", Encoding.Latin1.GetString(key), "100000");
                Propose(step with { Kind = Kind.Plain, Request = expire }, node);
            }

            Propose(step, node);
        }

        void Propose(Step step, int node) =>
            Append(EntryType.Application, ProposalIdPayload.Header.Wrap(sessions[node], PayloadOf(step, node).Span));

        void Append(EntryType type, byte[] payload)
        {
            log.Add(new LogEntry(new EntryId(term, log.Count + 1), type, time, payload));
            engine.Apply(log[^1]);
            twin.OnApplied();
            replica.OnApplied();
            changes.OnApplied();
        }

        ReadOnlyMemory<byte> PayloadOf(Step step, int node) => step.Kind switch
        {
            Kind.Pause => EntryPayload.TickBytes,
            Kind.Restart => SessionEndedPayload.Build(node + 1, sessions[node]),
            Kind.Claim or Kind.Release => ClaimPayload.Build(term,
            [
                .. engine.Context.Databases.Blocked.Reservations.NewestFirst().Where(one => one.Waiter.Node == node + 1)
                    .Select(one => (one.Waiter.Id, step.Kind == Kind.Claim)),
            ]),
            Kind.Options => (byte[])[EntryPayload.Options, .. DataOptionsCodec.Encode(engine.Context.Options with
            {
                HashMaxListpackEntries = step.Number % 4, SetMaxListpackEntries = step.Number % 5,
                ZsetMaxListpackEntries = step.Number % 3, ListMaxListpackSize = 1 + (step.Number % 2),
            })],
            Kind.Subscribers => SubscribersPayload.Build(
                step.Number < 25 ? ReportKind.Dropped : ReportKind.Complete,
                step.Number < 25 && SubscriberCounts.Of(engine.Context).LastOf(node + 1) is { } last
                    ? last : new ReportId(node + 1, sessions[node], log.Count),
                [.. Enum.GetValues<SubscriptionKind>().Select(kind => (new Topic(kind, [(byte)step.Number]), 2))]),
            _ => (byte[])
            [
                .. step.Kind == Kind.Watching ? WatchHeader(step.Number, log.Count - (step.Number % 4)) : [],
                .. UserPayload.Header($"{"abc"[node]}", ReplicatedUsers.Of(engine.Context).Revision, isShared: false),
                .. DatabasePayload.Wrap(step.Number % 7 / 5, RequestOf(step, log.Count)).Span,
            ],
        };
    }

    private static byte[] RequestOf(Step step, int index) => step.Kind switch
    {
        Kind.Plain => FrameOf(step.Request),
        Kind.Token => FrameOf(step.Request, "RAFT.ONCE", $"t{index}"),
        Kind.Script => FrameOf(step.Request, "EVAL", "return redis.pcall(unpack(ARGV))", "0"),
        _ => TransactionPayload.Build([FrameOf(step.Request), FrameOf(step.Request)]),
    };

    /// <summary>Watches two keys from an entry on, half of the time with the help of the recent changes.</summary>
    private static byte[] WatchHeader(int number, long applied)
    {
        ByteBuilder keys = new ByteBuilder().Put(0).PutFlag(true).PutWord("b"u8)
            .Put(1).PutFlag(false).PutWord([(byte)number]);
        return new ByteBuilder().Put(number < 50 ? EntryPayload.Watched : EntryPayload.WatchedRecently)
            .Put((byte)(number < 50 ? 0 : 4)).Put(applied).Put(long.MaxValue).PutWord(keys.ToArray()).ToArray();
    }

    private static byte[] FrameOf(Request request, params string[] prefix)
    {
        using RespWriter frame = new();
        new Request([.. prefix.Select(Encoding.Latin1.GetBytes), .. request.Args]).WriteTo(frame);
        return frame.Written.ToArray();
    }

    /// <param name="Kind">Only the first five use the request.</param>
    /// <param name="Number">Selects the node, the database and the rest.</param>
    /// <param name="Request">A write.</param>
    private sealed record Step(Kind Kind, int Number, Request Request)
    {
        public override string ToString() => $"{Kind} {Number}{(Kind <= Kind.Watching ? $": {Request}" : "")}";
    }
}
