using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.PubSub;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Values;
using static Redis.Server.Tests.Engine.Rdb.EngineGroup;

namespace Redis.Server.Tests.Simulation;

/// <summary>Entries that set the fields which generated logs seldom or never reach.</summary>
internal static class RareStates
{
    public static IEnumerable<byte[]> Payloads()
    {
        // The waiter is entry 2, because the group begins with the raise of its version.
        yield return FrameOf("BLPOP refused 0");
        yield return UnblockPayload.BuildRefusal(new EntryPosition(1, 2), "NOPERM no");

        DataOptions options = new() { ChangeStream = new("changes", Patterns: "a*"), QuickListPackedThreshold = 9 };
        yield return [EntryPayload.Options, .. DataOptionsCodec.Encode(options)];
        yield return FrameOf("RPUSH a short too-long-to-be-packed");
        yield return FrameOf("EXPIRE changes 100");
        yield return FrameOf("SET changes stalled EX 100");
        yield return FrameOf("EVAL \"#!lua flags=allow-oom\\nredis.call('set', 'now', redis.call('time')[2])\" 0");
        yield return FrameOf("FUNCTION LOAD \"#!lua name=described\\nredis.register_function{function_name='f', "
            + "callback=function() end, flags={'no-writes'}, description=('x'):rep(999)}\"");
        yield return FrameOf("RAFT.SETUSER default 0 0 \"\" resetpass");
        for (int database = 0; database < 2; database++)
        {
            RequestHeaders headers = new() { Database = database };
            yield return headers.Wrap(FrameOf($"RAFT.ONCE pop{database} BLPOP jobs 0"));
            yield return headers.Wrap(FrameOf("RPUSH jobs job"));
        }

        Topic news = new(SubscriptionKind.Channel, [.. "news"u8]);
        yield return SubscribersPayload.Build(
            ReportKind.Complete, new ReportId(1, 1, 1), [(news, 1)], servesProxy: true);

        yield return [EntryPayload.Pause, .. WritePause.Encode(until: 1, stamp: 1)];

        // The clause of this transaction is too old to decide, so it leaves a replicated watch.
        byte[] keys = new ByteBuilder().Put(0).PutFlag(true).PutWord("changes"u8).ToArray();
        yield return new ByteBuilder().Put(EntryPayload.Watched).Put((byte)0).Put(1L).Put(long.MaxValue).PutWord(keys)
            .PutRaw(TransactionPayload.Build([FrameOf("INCR n")])).ToArray();
    }

    /// <summary>Records a line and its edit directly, because an engine without members ignores such entries.</summary>
    public static void RecordEditedLine(OracleEngine engine)
    {
        foreach (string state in (string[])["on", "off"])
        {
            Dictionary<string, UserLine> lines = new() { ["app"] = new(state, "nopass", "-@all", UserLine.Absent) };
            ReplicatedUsers.Of(engine.Context).Lines.Record(new LineAnnouncement(1, "cluster", ReadAt: 1, lines));
        }
    }

    /// <summary>Stores a user from a lone member's files, and retires its first password.</summary>
    public static void StoreConfiguredUser(OracleEngine engine)
    {
        ReplicatedUsers users = ReplicatedUsers.Of(engine.Context);
        users.Announced.Members = [1];
        foreach (string password in (string[])[">old", ">new"])
        {
            UserLine line = UserLine.TryCreate(users.ParserWith(allChannelsByDefault: false), ["on", password])!;
            Dictionary<string, UserLine> lines = new() { ["configured"] = line };
            users.Proposals.Apply(new LineAnnouncement(1, "cluster", long.MaxValue, lines), shards: null);
        }

        users.Announced.Members = []; // the members come from Raft, and not from the snapshot's data
    }
}
