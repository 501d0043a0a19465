using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>Large values of every type that change while they go to another group.</summary>
internal sealed class LiveCopyTests
{
    private const string Key = "{slot}large";
    private const string Value = "a value of some length, so that there are several pieces of it";

    [TestCase("RPUSH key new",
        "LPOP key | RPUSH key new new | LSET key 7 new | LREM key 1 old | LTRIM key 1 -1 | RPOP key")]
    [TestCase("SADD key new", "SADD key new | SREM key old | SPOP key | SPOP key 2")]
    [TestCase("HSET key new new", "HSET key new new | HDEL key old | HINCRBY key count 3 | HINCRBYFLOAT key f 0.1")]
    [TestCase("ZADD key score new",
        "ZADD key score new | ZREM key old | ZINCRBY key 1.5 old | ZPOPMIN key | ZREMRANGEBYRANK key 0 0")]
    [TestCase("APPEND key new", "APPEND key new | SETRANGE key 100 new | SETBIT key 99 1 | BITFIELD key INCRBY u8 16 1")]
    [TestCase("XADD key * f new", "XADD key * f new | XTRIM key MAXLEN 5000 | XGROUP CREATE key g 0 | "
        + "XREADGROUP GROUP g c COUNT 3 STREAMS key > | XGROUP CREATECONSUMER key g d | XADD key * other new",
        "XRANGE key - + | XINFO GROUPS key | XPENDING key g")]
    [TestCase("HSET key new new", "EVAL redis.call('HSET',KEYS[1],ARGV[1],'e')return(redis.call('HLEN',KEYS[1])) 1 key new"
        + " | PEXPIRE key 1000000 | PERSIST key | PEXPIRE key 2000000")]
    [Category("Long")]
    public void They_ArriveAsTheyAre(string fill, string changes, string reads = "")
    {
        int slot = KeySlot.Of("slot"u8);
        using SimulatedGroup source = new(new string('a', 32), new SlotRange(slot, slot, SlotRole.Stable, 0)),
            target = new(new string('b', 32));
        SimulatedMove move = new(source, target, slot);
        int number = 0;
        for (int i = 0; i < 6000; i++)
            Do(fill);
        move.Begin();
        move.Advance();
        move.Advance();

        SimulatedCopy copy = SimulatedCopy.TryBegin(source, target, Encoding.ASCII.GetBytes(Key))!;
        int pieces = 0;
        Digest before;
        string[] seen;
        do
        {
            pieces++;
            Array.ForEach(changes.Split(" | "), line => Do(line));
            before = Digest.Of(source.Keyspace);
            seen = Read(source);
        }
        while (copy.GoOn(fate: 2, []));

        Assert.That(pieces, Is.GreaterThan(5), "clients have changed it meanwhile");
        Assert.That((source.Keyspace.Count, target.Keyspace.Count), Is.EqualTo((0, 1)));
        Assert.That(Read(target), Is.EqualTo(seen));
        if (reads.Length == 0) // of a stream the digest has the times at which consumers were seen
            Assert.That(Digest.Of(target.Keyspace), Is.EqualTo(before));
        Assert.That(target.AreReplicasEqual());

        void Do(string line)
        {
            string reply = source.Run(isAsking: false, Words(line));
            if (reply.StartsWith('-') && !reply.StartsWith("-BUSYGROUP", StringComparison.Ordinal))
                throw new InvalidOperationException($"'{line}' is answered with {reply}");
        }

        string[] Read(SimulatedGroup group) =>
            [.. reads.Split(" | ", StringSplitOptions.RemoveEmptyEntries)
                .Select(line => group.Run(isAsking: true, Words(line)))];

        string[] Words(string line) => [.. line.Split(' ').Select(word => word switch
        {
            "key" => Key,
            "new" => $"{Value} {++number}",
            "old" => $"{Value} {number / 2}",
            "score" => $"{number % 100}",
            _ => word,
        })];
    }

    [Test]
    public void EntriesThatAreGone_StayPending()
    {
        int slot = KeySlot.Of("slot"u8);
        using SimulatedGroup source = new(new string('a', 32), new SlotRange(slot, slot, SlotRole.Stable, 0)),
            target = new(new string('b', 32));
        SimulatedMove move = new(source, target, slot);
        for (int i = 1; i <= 3000; i++)
            source.Run(isAsking: false, "XADD", Key, $"{i}-1", "field", Value);
        foreach (string line in new[]
        {
            "XGROUP CREATE key g 0", "XGROUP CREATE key h 0", "XREADGROUP GROUP g one COUNT 2000 STREAMS key >",
            "XREADGROUP GROUP h two COUNT 10 STREAMS key >", "XTRIM key MINID 1500", "XDEL key 1700-1 1800-1 3000-1",
        })
        {
            source.Run(isAsking: false, Words(line));
        }

        string[] questions = ["XPENDING key g", "XPENDING key h", "XPENDING key g - + 3000", "XINFO STREAM key",
            "XRANGE key - +"];
        string[] before = [.. questions.Select(line => source.Run(isAsking: false, Words(line)))];
        move.Begin();
        move.Advance();
        move.Advance();
        SimulatedCopy copy = SimulatedCopy.TryBegin(source, target, Encoding.ASCII.GetBytes(Key))!;
        while (copy.GoOn(fate: 2, []))
        {
        }

        string[] after = [.. questions.Select(line => target.Run(isAsking: true, Words(line)))];
        Assert.That(after[..2], Is.EqualTo(before[..2]));
        Assert.That(after[2].Split("],").Select(entry => entry.Split(", :")[0]),
            Is.EqualTo(before[2].Split("],").Select(entry => entry.Split(", :")[0])), "all but the times");
        Assert.That(after[3].Split("radix-tree-keys")[0], Is.EqualTo(before[3].Split("radix-tree-keys")[0]));
        Assert.That(after[4], Is.EqualTo(before[4]));

        static string[] Words(string line) => [.. line.Split(' ').Select(word => word == "key" ? Key : word)];
    }

    /// <summary>Otherwise the key would have the rest alone, and its group would delete the whole.</summary>
    [TestCase(1, TestName = "What goes on after a FLUSHALL at the other group is refused")]
    [TestCase(1000, TestName = "A value that was whole before a FLUSHALL at the other group stays where it is")]
    [LongInGate(DefaultCases = 1)]
    public void WhatWasRemovedThere_IsNotTakenForArrived(int piecesBefore)
    {
        int slot = KeySlot.Of("slot"u8);
        using SimulatedGroup source = new(new string('a', 32), new SlotRange(slot, slot, SlotRole.Stable, 0)),
            target = new(new string('b', 32));
        SimulatedMove move = new(source, target, slot);
        source.Run(isAsking: false, ["RPUSH", Key, .. Enumerable.Range(0, 100_000).Select(i => $"{i}")]);
        move.Begin();
        move.Advance();
        move.Advance();
        using LiveCopy copy = source.State.BeginCopy(Encoding.ASCII.GetBytes(Key))!;
        int part = 0;
        while (part < piecesBefore && !copy.HasReturnedAllChunks)
            Assert.That(Send(copy.Next()), Is.Empty);

        target.Run(isAsking: false, "FLUSHALL");
        Assert.That(Send(piecesBefore > part ? copy.Last() : copy.Next()), Does.Contain("removed"));
        Assert.That(target.Keyspace.Count, Is.Zero);

        string Send(byte[] piece) => target.Import(ImportRequest.BuildChunk(source.State,
            new ImportNumber(source.Last, ++part), Encoding.ASCII.GetBytes(Key), piece));
    }

    [TestCase("RPUSH")]
    [TestCase("SADD")]
    public void AKeyNameThatFillsAChunk_DoesNotStallTheCopy(string command)
    {
        int slot = KeySlot.Of("slot"u8);
        using SimulatedGroup source = new(new string('a', 32), new SlotRange(slot, slot, SlotRole.Stable, 0));
        string key = Key.PadRight(ValueCommands.PieceBytes, 'k');
        source.Run(isAsking: false, [command, key, .. Enumerable.Range(0, 600).Select(i => $"{Value} {i}")]);
        using LiveCopy copy = source.State.BeginCopy(Encoding.ASCII.GetBytes(key))!;

        Assert.That(Encoding.ASCII.GetString(copy.Next()), Does.Contain(Value));
        copy.Next();
        Assert.That(copy.HasReturnedAllChunks);
    }

    /// <summary>An incomplete copy that expired in the target would be recreated by the next change.</summary>
    [TestCase("APPEND k x", false, true)]
    [TestCase("PEXPIRE k 5000", false, false)]
    [TestCase("SET k x PX 5000", true, false)]
    public void AChangeOfAString_IsForwardedOnlyIfItCannotSetAnExpiryTime(string change, bool breaks, bool isForwarded)
    {
        using SimulatedGroup source = new(new string('a', 32), new SlotRange(0, 9999, SlotRole.Migrating, 7));
        source.Configure(context => context.Keyspace.SetString("k"u8, "old"u8));
        using LiveCopy copy = source.State.BeginCopy("k"u8.ToArray())!;
        while (!copy.HasReturnedAllChunks)
            copy.Next();

        source.Run(isAsking: false, change.Split(' '));

        Assert.That((copy.IsBroken, copy.Next().Length > 0), Is.EqualTo((breaks, isForwarded)));
    }

    /// <summary>What cannot be told the other group ends the copy: the key is locked instead.</summary>
    [TestCase("DEL key")]
    [TestCase("FLUSHALL")]
    [TestCase("SMOVE key {slot}other 7")]
    [TestCase("SUNIONSTORE key key {slot}other")]
    [TestCase("RENAME key {slot}other")]
    public void AValueThatIsExchanged_IsNoticed(string change)
    {
        int slot = KeySlot.Of("slot"u8);
        using SimulatedGroup source = new(new string('a', 32), new SlotRange(slot, slot, SlotRole.Stable, 0)),
            target = new(new string('b', 32));
        SimulatedMove move = new(source, target, slot);
        source.Run(isAsking: false, ["SADD", Key, .. Enumerable.Range(0, 20_000).Select(i => $"{i}"), "x"]);
        source.Run(isAsking: false, "SADD", "{slot}other", "1");
        move.Begin();
        move.Advance();
        move.Advance();
        using LiveCopy copy = source.State.BeginCopy(Encoding.ASCII.GetBytes(Key))!;
        copy.Next();
        Assert.That(copy.IsBroken, Is.False);
        string reply = source.Run(isAsking: false, change.Replace("key", Key, StringComparison.Ordinal).Split(' '));
        Assert.That(reply, Does.Not.StartWith("-"));
        Assert.That(copy.IsBroken);
    }
}
