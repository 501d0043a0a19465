using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>
/// Keys of a slot that moves: whatever happens, no acknowledged write is lost or doubled, and each key has one owner.
/// </summary>
internal sealed class SlotMoveTests
{
    private const int Steps = 200;
    private const int Keys = 5;
    private const int MostRedirections = 4;

    [Test]
    [Category("Long")]
    public void Nothing_IsLostOrDoubled()
    {
        for (int seed = 0; seed < TestScale.Of(100); seed++)
            Assert.That(() => Run(seed), Throws.Nothing, $"seed {seed}");
    }

    private static void Run(int seed)
    {
        Random random = new(seed);
        int slot = KeySlot.Of("{slot}"u8);
        using SimulatedGroup one = new(new string('a', 32), new SlotRange(slot, slot, SlotRole.Stable, 0)),
            other = new(new string('b', 32));
        SimulatedMove move = new(one, other, slot);
        Dictionary<string, string> model = [];
        move.Begin();
        for (int step = 0; step < Steps; step++)
        {
            int rest = random.Next(10_000);
            switch (random.Next(20))
            {
                case < 6:
                    Write(rest);
                    break;
                case < 9:
                    move.Migrate(1 + (rest % Keys), rest / Keys);
                    break;
                case < 13:
                    move.Copy(rest, rest / Keys);
                    break;
                case 13:
                    move.Deliver(rest);
                    break;
                case 14:
                    move.TurnBack();
                    break;
                case 15:
                    (rest % 2 == 0 ? one : other).Reload();
                    break;
                case 16:
                    (rest % 2 == 0 ? one : other).BeginTerm();
                    break;
                default:
                    move.Advance();
                    break;
            }

            Check(Name(step % Keys));
        }

        move.Finish();
        Assert.That(Enumerable.Range(0, Keys).Select(key => Ask(one, "GET", Name(key)).Answer),
            Is.EqualTo(Enumerable.Range(0, Keys).Select(key => Expected(Name(key)))));
        Assert.That(one.Keyspace.Count + other.Keyspace.Count, Is.EqualTo(model.Count), "no copy stays behind");
        Assert.That((one.AreReplicasEqual(), other.AreReplicasEqual()), Is.EqualTo((true, true)));

        // Whoever is asked first, one group at most answers, and it has the last acknowledged value.
        void Check(string key)
        {
            (SimulatedGroup Owner, string? Answer)[] ends =
                [.. new[] { Ask(one, "GET", key), Ask(other, "GET", key) }.Where(end => end.Answer is not null)];
            Assert.That(ends.Select(end => end.Owner).Distinct().Count(), Is.AtMost(1), "a key has one owner");
            Assert.That(ends.Select(end => end.Answer), Is.All.EqualTo(Expected(key)));
        }

        string Expected(string key) => model.TryGetValue(key, out string? value) ? $"${value}" : "(nil)";

        void Write(int rest)
        {
            string key = Name(rest % Keys);
            SimulatedGroup first = rest % 2 == 0 ? one : other;
            string before = model.GetValueOrDefault(key, "");
            switch (rest / Keys % 4)
            {
                case 0 or 1 when Ask(first, "APPEND", key, "x").Answer is [':', ..] and var length:
                    model[key] = before + "x";
                    Assert.That(length, Is.EqualTo($":{before.Length + 1}"));
                    break;
                case 2 when Ask(first, "DEL", key).Answer is [':', ..] and var deleted:
                    Assert.That(deleted, Is.EqualTo(model.Remove(key) ? ":1" : ":0"));
                    break;
                case 3 when Ask(first, "SET", key, $"{rest}").Answer == "+OK":
                    model[key] = $"{rest}";
                    break;
            }
        }

        // A client that follows redirections. No answer: the slot changes hands at this moment.
        (SimulatedGroup Owner, string? Answer) Ask(SimulatedGroup group, params string[] words)
        {
            bool isAsking = false;
            for (int i = 0; i < MostRedirections; i++)
            {
                string reply = group.Run(isAsking, words);
                isAsking = reply.StartsWith("-ASK ", StringComparison.Ordinal);
                if (!isAsking && !reply.StartsWith("-MOVED ", StringComparison.Ordinal))
                    return (group, reply);
                group = reply.EndsWith(one.Address, StringComparison.Ordinal) ? one : other;
            }

            return (group, null);
        }
    }

    private static string Name(int key) => $"{{slot}}{key}";
}
