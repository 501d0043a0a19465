using System.Security.Cryptography;
using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Engine.Types;

/// <summary>
/// Hashes all that seeded commands on hashes with expiring fields make visible. The expected results come from the
/// engine of release 0.11.0. Nominal sizes are visible only below group version 4.
/// </summary>
internal sealed class PinnedFieldExpiryTests
{
    [TestCase(1, 12, 70, "8dbac3a310833aca")]
    [TestCase(10, 4, 10, "dba92ac572a6a31e")]
    [TestCase(3, 6, 100, "e83a15bfa34bbd49")]
    [TestCase(3, 4, 10, "d09609654655c1f0")]
    [TestCase(3, 12, 400, "db934ea410af2780")]
    [TestCase(3, 12, 1500, "c64a8d05eb132ba7")]
    [TestCase(3, 80, 70, "74711e0409e0aa5a")]
    [TestCase(3, 90, 64, "7ea0919e25fc514d")]
    [TestCase(3, 900, 10, "e51d70155cb526db")]
    [TestCase(5, 12, 1500, "474590b26f1d4f6d")]
    [TestCase(10, 6, 100, "067a4d9fb28aed58")]
    [TestCase(10, 12, 400, "64219881b8a8f1eb")]
    [TestCase(10, 12, 1500, "474590b26f1d4f6d")]
    [TestCase(10, 90, 64, "c057cb473f7970f3")]
    [TestCase(10, 110, 66, "9913d6adf57b27f7")]
    [TestCase(10, 900, 10, "b2ee93c54e62f752")]
    [TestCase(11, 12, 400, "36675d1828a1aab6")]
    [TestCase(11, 110, 66, "90fe705d274bc16a")]
    [LongInGate(DefaultCases = 3)]
    public void RepliesEventsSizesAndDigests_StayTheSame(int version, int fields, int maxLength, string expected) =>
        Assert.That(Run(version, fields, maxLength), Is.EqualTo(expected));

    [Test]
    public void ANodeWithoutObservers_ExpiresTheSameFields([Values(2, 4, 12)] int fields)
    {
        using LocalExecutor observed = new(), alone = new() { Now = observed.Now };
        using Transcript events = new(), expected = new(), actual = new();
        observed.Databases.AddObserver(events);
        Drive(observed, expected);
        Drive(alone, actual);

        Assert.That(alone.Databases.Observer, Is.Null);
        Assert.That(actual.Result, Is.EqualTo(expected.Result));
        Assert.That(alone.Keyspace.ActivelyExpired, Is.EqualTo(observed.Keyspace.ActivelyExpired));
        Assert.That(alone.Keyspace.ExpiredFields, Is.EqualTo(observed.Keyspace.ExpiredFields));
        Assert.That(alone.Databases.ChangedKeys, Is.EqualTo(observed.Databases.ChangedKeys));

        void Drive(LocalExecutor node, Transcript transcript)
        {
            Random random = new(fields);
            for (int step = 0; step < 1500; step++)
            {
                transcript.Add(node.Run(NextCommand(random, fields, maxLength: 70)).Raw);
                node.Now += random.Next(100);
                node.Databases.Now = node.Now;
                node.Databases.RemoveExpired(budget: random.Next(5));
                node.Databases.EndEntry();
                transcript.AddStateOf(node.Keyspace, hasNominalSize: true);
            }
        }
    }

    private static string Run(int version, int fields, int maxLength)
    {
        OracleRelease release = version == GroupVersion.Oldest ? OracleRelease.Redis70 : OracleRelease.Redis88;
        using LocalExecutor node = new(release) { Version = version, Now = 1_800_000_000_000 };
        using Transcript transcript = new();
        node.Databases.AddObserver(transcript);
        Random random = new(fields);
        for (int step = 0; step < Math.Min(5000, 600_000 / fields); step++)
        {
            node.Now += random.Next(3);
            string[] first = NextCommand(random, fields, maxLength), second = NextCommand(random, fields, maxLength);
            const string both =
                "return {redis.pcall(unpack(ARGV, 2, ARGV[1])), redis.pcall(unpack(ARGV, ARGV[1] + 1))}";
            string[] request = step % 4 == 0 ? ["EVAL", both, "0", $"{first.Length + 1}", .. first, .. second] : first;
            transcript.Add(node.Run(request).Raw);
            transcript.AddStateOf(node.Keyspace, hasNominalSize: version < GroupVersion.AgreedLocalReplies);
        }

        Assert.That(node.Keyspace.ExpiredFields, Is.GreaterThan(50));
        return transcript.Result;
    }

    private static string[] NextCommand(Random random, int fields, int maxLength)
    {
        string key = $"k{random.Next(3)}", other = $"k{random.Next(3)}", life = $"{random.Next(120)}";
        string[] names = [.. Enumerable.Range(0, random.Next(1, 2 + (fields / 2))).Select(_ => Name())];
        string[] pairs = [.. names.SelectMany(name => new[] { name, new string('1', random.Next(maxLength + 1)) })];
        string[] block = ["FIELDS", $"{names.Length}"];
        return random.Next(60) switch
        {
            < 10 => ["HSETEX", key, "PX", life, .. block, .. pairs],
            < 14 => ["HSETEX", key, "KEEPTTL", .. block, .. pairs],
            < 22 => ["HSET", key, .. pairs],
            < 32 => ["HPEXPIRE", key, life, .. block, .. names],
            < 34 => ["HGETEX", key, "PX", life, .. block, .. names],
            < 37 => ["HPERSIST", key, .. block, .. names],
            < 42 => ["HDEL", key, .. names],
            < 45 => ["HINCRBY", key, names[0], life],
            < 47 => ["HPTTL", key, .. block, .. names],
            < 49 => ["HGETALL", key],
            < 51 => ["HSCAN", key, "0"],
            < 53 => ["DUMP", key],
            53 => ["HRANDFIELD", key, "3"],
            54 => ["HLEN", key],
            55 => ["HMGET", key, .. names],
            56 => ["COPY", key, other, "REPLACE"],
            57 => ["RENAME", key, other],
            58 => ["SET", key, "text", "PX", "1"],
            _ => ["EVAL", "redis.call('restore', KEYS[2], 0, redis.call('dump', KEYS[1]), 'replace')", "2", key, other],
        };

        string Name() => random.Next(fields) is int number && number % 3 == 0 ? $"{number}" : $"field{number}";
    }

    private sealed class Transcript : IKeyspaceObserver, IDisposable
    {
        private readonly IncrementalHash _hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);

        public string Result => Convert.ToHexStringLower(_hash.GetCurrentHash(), 0, 8);

        public void Add(ReadOnlySpan<byte> bytes) => _hash.AppendData(bytes);

        public void AddStateOf(Keyspace keys, bool hasNominalSize)
        {
            StringBuilder state = new($"{keys.UsedMemory} {keys.EarliestExpiry} {keys.HashesWithExpiry}");
            for (int index = 0; index < keys.Count; index++)
            {
                RedisValue value = keys.ValueAt(index);
                Digest digest = default;
                value.AddTo(ref digest);
                Add(System.Runtime.InteropServices.MemoryMarshal.AsBytes([digest]));
                long usage = hasNominalSize ? keys.NominalMemoryOf(keys.KeyAt(index)) : 0;
                state.AppendJoin(' ', value.Encoding, usage, WorkCost.OfCopy(value));

                // Snapshots have the times in this order.
                for (int i = 0; value.Object is HashValue { Expiry: { } times } && i < times.Count; i++)
                    Add(times.NameAt(i));
            }

            Add(Encoding.ASCII.GetBytes(state.ToString()));
        }

        public void OnModified(ReadOnlySpan<byte> key) => Add(key);

        public void OnFlushed() => Add("flush"u8);

        public void OnEvent(int database, EventClass kind, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key) =>
            Add([.. name, .. key]);

        public void OnAllFieldsExpiring(HashValue hash) => Add(BitConverter.GetBytes(hash.Count));

        public void OnFieldExpiring(int database, ReadOnlySpan<byte> key, ReadOnlySpan<byte> field) => Add(field);

        public void Dispose() => _hash.Dispose();
    }
}
