using NUnit.Framework;
using Raft.Core;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Simulation;

/// <summary>The rule against missed wake-ups, on one engine. It is checked after every entry.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class WaiterCheckerTests : IDisposable
{
    private readonly List<LogEntry> _log = [];
    private readonly OracleEngine _engine;
    private readonly WaiterChecker _checker;

    public WaiterCheckerTests()
    {
        _engine = new OracleEngine(_log, file: null);
        _engine.Context.Version = GroupVersion.Newest;
        _checker = new WaiterChecker(_log, _engine);
        Append(EntryType.Noop, []);
    }

    private IEnumerable<BlockedClient> Waiters => _engine.Context.Databases.Blocked.InArrivalOrder;

    public void Dispose() => _engine.Dispose();

    [TestCase("BLPOP a b 0", "RPUSH b x", true)]
    [TestCase("BLPOP a b 0", "ZADD b 1 x", false)]
    [TestCase("BZPOPMIN a 0", "ZADD a 1 x", true)]
    [TestCase("XREAD BLOCK 0 STREAMS a s 9 $", "XADD s 2 f v", true)]
    [TestCase("XREAD BLOCK 0 STREAMS a s 0 2", "XADD s 2 f v", false)]
    [TestCase("XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "XADD s 2 f v", true)]
    [TestCase("XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "XSETID s 2", false)]
    [TestCase("XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "XGROUP SETID s g 0", false)]
    public void AWaiterThatSleptThroughAWrite_BreaksTheRule_IfItCouldBeServed(string wait, string write, bool breaks)
    {
        Apply("XADD s 1 f v", database: 1);
        Apply("XGROUP CREATE s g $", database: 1);
        Apply(wait, database: 1);
        Waiters.Single().IsSuspended = true;
        Apply(write, database: 1);
        Waiters.Single().IsSuspended = false;

        Assert.That(_checker.OnApplied,
            breaks ? Throws.Exception.With.Property("Rule").EqualTo("missed wake-up") : Throws.Nothing);
    }

    [Test]
    public void AReaderOfTheChanges_IsWokenByAWriteInAnyDatabase([Values(0, 1)] int database)
    {
        DataOptions recording = new() { ChangeStream = new(ChangeStreamChecker.Key, MaxLength: 30) };
        Append(EntryType.Application, [EntryPayload.Options, .. DataOptionsCodec.Encode(recording)]);
        Apply($"XREAD BLOCK 0 STREAMS {ChangeStreamChecker.Key} $", database: 0);
        Assert.That(Waiters, Is.Not.Empty);

        Apply("SET a 1", database);

        Assert.That(Waiters, Is.Empty);
    }

    private void Apply(string line, int database)
    {
        using RespWriter frame = new();
        Request.Parse(line).WriteTo(frame);
        ReadOnlyMemory<byte> payload = new RequestHeaders { Database = database }.Wrap(frame.Written);
        Append(EntryType.Application, ProposalIdPayload.Header.Wrap(session: 1L << 32, payload.Span));
    }

    private void Append(EntryType type, byte[] payload)
    {
        _log.Add(new LogEntry(new EntryId(1, _log.Count + 1), type, _log.Count + 1, payload));
        _engine.Apply(_log[^1]);
        _checker.OnApplied();
    }
}
