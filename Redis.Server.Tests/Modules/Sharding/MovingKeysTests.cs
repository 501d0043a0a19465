using System.Text;
using NUnit.Framework;
using Raft.Core;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>Keys of a migrating slot that are locked, in doubt, or both.</summary>
internal sealed class MovingKeysTests
{
    private const string Other = "{slot}other";

    private static readonly EntryId First = new(1, 5), Second = new(2, 5);

    private static readonly (string Name, Action<MovingKeys> Apply)[] Changes =
    [
        ("lock a", keys => keys.Lock("a"u8, First)), ("lock b", keys => keys.Lock("b"u8, First)),
        ("lock a again", keys => keys.Lock("a"u8, Second)), ("copy a", keys => keys.MarkPossiblyCopied("a"u8)),
        ("move a", keys => keys.Remove("a"u8)), ("refuse", keys => keys.Release(First, isInDoubt: false)),
        ("refuse again", keys => keys.Release(Second, isInDoubt: false)),
        ("new term", keys => keys.Release(null, isInDoubt: true)),
    ];

    private static readonly string[] Writes =
        ["SET KEY 2", "DEL KEY", "PERSIST KEY", $"COPY {Other} KEY REPLACE", $"MSET {Other} 1 KEY 2"];

    /// <summary>What precedes a command: nothing, or a script that calls it and declares these keys.</summary>
    private static readonly string[] Callers =
        ["", "EVAL CALL 0 ", $"EVAL CALL 1 {Other} ", "EVAL CALL 1 KEY ", $"EVAL CALL 2 {Other} KEY "];

    [Test]
    public void ASnapshot_ChangesNothing_InAnyHistoryOfFourChanges()
    {
        IEnumerable<(string Name, Action<MovingKeys> Apply)[]> histories =
            from a in Changes from b in Changes from c in Changes from d in Changes select new[] { a, b, c, d };
        foreach ((string Name, Action<MovingKeys> Apply)[] history in histories)
        {
            MovingKeys kept = new(), reloaded = new();
            foreach ((_, Action<MovingKeys> apply) in history)
            {
                apply(kept);
                apply(reloaded);
                ShardWriter writer = new();
                reloaded.Write(writer);
                ShardReader reader = new(writer.ToArray());
                reloaded.Read(ref reader);
                if (Show(reloaded) != Show(kept))
                    Assert.Fail($"{string.Join(", ", history.Select(c => c.Name))}: {Show(reloaded)} for {Show(kept)}");
            }
        }
    }

    [Test]
    public void AKey_CanAlwaysBeRead_AndWrittenUnlessItIsLocked([Values] bool isLocked, [Values] bool isInDoubt)
    {
        int slot = KeySlot.Of("slot"u8);
        using SimulatedGroup source = new(new string('a', 32), new SlotRange(slot, slot, SlotRole.Stable, 0)),
            target = new(new string('b', 32));
        (string Key, string Caller, string Write)[] cases =
        [
            .. from caller in Callers.Index()
               from write in Writes.Index()
               select ($"{{slot}}{caller.Index}{write.Index}", caller.Item, write.Item),
        ];
        foreach (string key in cases.Select(one => one.Key).Append(Other))
            source.Run(false, "SET", key, "1");

        SimulatedMove move = new(source, target, slot);
        move.Begin();
        move.Advance();
        move.Advance();
        byte[][] keys = [.. cases.Select(one => Encoding.ASCII.GetBytes(one.Key))];
        if (isInDoubt)
            Assert.That(source.Apply(new ShardWriter(ShardAction.BeginCopy).Keys(keys)), Is.Empty);

        if (isLocked)
            Assert.That(source.Apply(new ShardWriter(ShardAction.Lock).Keys(keys)), Is.Empty);

        foreach ((string key, string caller, string write) in cases)
        {
            string read = caller.Replace("EVAL", "EVAL_RO", StringComparison.Ordinal) + "GET KEY";
            Assert.That(Run(read, key), Is.EqualTo("$1"), read);
            Assert.That(Run(caller + write, key),
                isLocked ? Does.Match("^-TRYAGAIN|non local key") : Does.Not.StartWith("-"), caller + write);
            if (isLocked)
                Assert.That(Run("GET KEY", key), Is.EqualTo("$1"), caller + write);
        }

        string Run(string line, string key) => source.Run(false, [.. line.Split(' ').Select(word =>
            word switch { "KEY" => key, "CALL" => "return redis.call(unpack(ARGV))", _ => word })]);
    }

    private static string Show(MovingKeys keys) => $"{keys.Locked} locked of " + string.Join(", ", keys.Keys.Select(
        key => (Encoding.ASCII.GetString(key), keys.IsLockedBy(key, First), keys.IsLockedBy(key, Second))));
}
