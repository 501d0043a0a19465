using System.Runtime.InteropServices;
using System.Security.Cryptography;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Commands;

namespace Redis.Server.Tests.Releases;

/// <summary>How values are stored shows in no reply and no digest, so old logs replay to the same results.</summary>
internal sealed class ValueStorageTests
{
    // In a group of release 0.2.0, each node computes this size itself, in the middle of an entry.
    private const string SizeAfter = "redis.pcall(unpack(ARGV)) return redis.call('MEMORY', 'USAGE', ARGV[2])";

    private static readonly int[] Lengths = [0, 3, 20, 70, 200, 1000, 1023, 1024, 1100, 1250, 5000, 8192, 8193];

    /// <summary>The hashes are those that the same commands give on the engine of release 0.3.0.</summary>
    [TestCase(1, 20, "F6BFF8E1361DB41A")]
    [TestCase(3, 12, "57A992443E1E5E31")]
    [TestCase(3, 90, "69D990806C52D05A")]
    [TestCase(4, 3000, "602AD5D934E645E4")]
    [LongInGate(DefaultCases = 1)]
    public void SeededCommands_GiveTheResultsOfRelease030(int version, int names, string expected) =>
        Assert.That(HashOfResults(version, names, steps: 6000), Is.EqualTo(expected));

    /// <summary>The cases above run without the command MEMORY. These hashes come from release 0.11.0.</summary>
    [TestCase(3, 12, "E47D47513BFC5AE1")]
    [TestCase(1, 20, "56B8CE7D9440405D")]
    [TestCase(3, 90, "9D442184D7DB265A")]
    [TestCase(3, 3000, "BF07405C9F70B3D5")]
    [LongInGate(DefaultCases = 1)]
    public void ScriptsInTheOldestLogs_SeeTheSameSizes(int version, int names, string expected) =>
        Assert.That(HashOfResults(version, names, steps: 6000, [.. MemoryCommands.Rows]), Is.EqualTo(expected));

    private static string HashOfResults(int version, int names, int steps, params Command[] more)
    {
        using LocalExecutor node = new(more) { Version = version, Now = 1_000_000 };
        node.Writer.UsesRedis70Format = version == GroupVersion.Oldest;
        using IncrementalHash hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        Random random = new(names);
        for (int step = 0; step < steps; step++, node.Now++)
        {
            string[] words = NextCommand(random, names);
            Run(version < GroupVersion.AgreedLocalReplies && step % 4 == 0
                ? ["EVAL", SizeAfter, "0", .. words] : words);
            Run(["MEMORY", "USAGE", words[1]]);
            Run(["OBJECT", "ENCODING", words[1]]);
        }

        DigestView digest = new(node.Databases, [], node.Now);
        while (!digest.Step(4096))
            node.RunRaw(new Request(NextCommand(random, names)));
        hash.AppendData(MemoryMarshal.AsBytes<Digest>([digest.Result]));
        return Convert.ToHexString(hash.GetHashAndReset())[..16];

        void Run(string[] words)
        {
            node.RunRaw(new Request(words));
            hash.AppendData(node.Writer.Written);
        }
    }

    private static string[] NextCommand(Random random, int names)
    {
        char type = "thsz"[random.Next(4)];
        string key = $"{type}{random.Next(3)}", other = $"{type}{random.Next(3)}", number = $"{random.Next(40)}";
        string text = new((char)('a' + random.Next(26)),
            Lengths[random.Next(type == 't' || random.Next(12) == 0 ? Lengths.Length : 5)]);
        string[] some = [.. Enumerable.Range(0, 1 + random.Next(Math.Min(names / 3, 60)))
            .Select(_ => random.Next(names))
            .Select(name => name % 3 == 0 ? $"{name}" : $"m{name}".PadRight(name % 9 * 9))];
        string[][] choices = (random.Next(15) == 0 ? '*' : type) switch
        {
            't' =>
            [
                ["SET", key, text], ["SET", key, text, "PX", "90"], ["GETSET", key, text], ["APPEND", key, number],
                ["SETRANGE", key, number, "x"], ["SETBIT", key, number, "1"], ["GET", key], ["PTTL", key],
                ["MSET", key, text + text[(text.Length * 7 / 8)..], other, text], ["RENAME", key, other],
                ["BITFIELD", key, "INCRBY", "u8", number, "1"], ["SET", key, number],
            ],
            'h' =>
            [
                ["HSET", key, some[0], text], ["HSET", key, .. some.SelectMany(name => new[] { name, number })],
                ["HDEL", key, .. some], ["HGETALL", key], ["HSCAN", key, number], ["HRANDFIELD", key, "3"],
                ["HINCRBY", key, some[0], "7"], ["HPEXPIRE", "h0", "500", "FIELDS", $"{some.Length}", .. some],
            ],
            's' =>
            [
                ["SADD", key, .. some], ["SREM", key, .. some], ["SPOP", key, "5"], ["SSCAN", key, number],
                ["SMEMBERS", key], ["SMOVE", key, other, some[0]], ["SADD", key, text],
            ],
            'z' =>
            [
                ["ZADD", key, .. some.SelectMany(name => new[] { number, name })], ["ZREM", key, .. some],
                ["ZREMRANGEBYRANK", key, number, "30"], ["ZSCAN", key, number], ["ZRANDMEMBER", key, "3"],
                ["ZRANGE", key, "0", "-1", "WITHSCORES"], ["ZLEXCOUNT", key, "[" + some[0], "+"], ["ZPOPMIN", key],
            ],
            _ => [["RENAME", key, other], ["COPY", key, other, "REPLACE"], ["DUMP", key], ["SCAN", number]],
        };
        return choices[random.Next(choices.Length)];
    }
}
