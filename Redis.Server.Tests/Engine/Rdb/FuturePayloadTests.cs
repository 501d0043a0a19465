using System.Buffers.Binary;
using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Effects;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Engine.Rdb;

/// <summary>Payloads of DUMP with an RDB version that is newer than any that this release knows.</summary>
internal sealed class FuturePayloadTests
{
    private const int Before = GroupVersion.FuturePayloads - 1;
    private const int NewerRedis = 17, NewerValkey = 81;
    private const string Refusal = "-ERR DUMP payload version or checksum are wrong";
    private const string Library = "#!lua name=lib\nredis.register_function('one', function() return 1 end)";

    private static readonly int[] Versions = [RdbFormat.NewestReadable + 1, NewerRedis, NewerValkey, ushort.MaxValue];

    private static readonly string[] Writes =
        ["SET k text", "RPUSH k a b", "SADD k 1 2", "SADD k a b", "HSET k f v", "ZADD k 1.5 a", "XADD k 1-1 f v"];

    /// <summary>A payload with another RDB version, and the checksum for it.</summary>
    public static string Stamp(ReadOnlySpan<byte> payload, int version)
    {
        byte[] bytes = payload.ToArray();
        BinaryPrimitives.WriteUInt16LittleEndian(bytes.AsSpan(^RdbFormat.DumpFooterLength), (ushort)version);
        BinaryPrimitives.WriteUInt64LittleEndian(bytes.AsSpan(^8), RdbFormat.ChecksumOf(bytes.AsSpan(..^8)));
        return Encoding.Latin1.GetString(bytes);
    }

    [Test]
    public void AKnownType_IsRestoredFromTheRaiseOn_AndReachesReplicasInTheirVersion(
        [ValueSource(nameof(Writes))] string write, [Values("RESTORE", "RESTORE-ASKING")] string command)
    {
        foreach (int version in Versions)
        {
            using LocalExecutor node = new() { Version = Before };
            node.Run(Request.Parse(write));
            Reply dump = node.Run("DUMP", "k");
            List<byte> effects = RecordEffects(node);
            string[] restore = [command, "copy", "0", Stamp(dump.Text, version)];
            Assert.That(Ask(node, restore), Is.EqualTo(Refusal));

            node.Version = GroupVersion.FuturePayloads;

            Assert.That(Ask(node, restore), Is.EqualTo("+OK"));
            Assert.That(node.Run("DUMP", "copy").Text, Is.EqualTo(dump.Text));
            Assert.That(effects,
                Is.EqualTo(TestClient.Encode(new Request("RESTORE", "copy", "0", dump.AsString, "REPLACE", "ABSTTL"))));
        }
    }

    [TestCase(NewerRedis, (byte)RdbType.Array, ": the value is an array of Redis 8.8")]
    [TestCase(NewerRedis, 33, ": the value is of type 33 of RDB version 17, which this server does not know")]
    [TestCase(NewerRedis, (byte)RdbType.HashMetadataPreRelease, "")]
    [TestCase(NewerRedis, (byte)RdbType.Module2, "")]
    [TestCase(NewerValkey, 33, ": the value is of type 33 of RDB version 81, which this server does not know")]
    public void AnUnknownType_IsRefused_AndReplacesNothing(int version, byte type, string reason)
    {
        using LocalExecutor node = new();
        node.Run("SET", "k", "old");
        string payload = Stamp([type, 1, (byte)'v', .. new byte[RdbFormat.DumpFooterLength]], version);

        Assert.That(Ask(node, "RESTORE", "k", "0", payload, "REPLACE"),
            Does.StartWith($"-ERR Bad data format{reason}"));
        Assert.That(Ask(node, "GET", "k"), Is.EqualTo("$old"));
    }

    [Test]
    public void AHashWithExpiringFields_IsReadByTheTypeNumbersOfItsServer()
    {
        const long time = 9_000_000_000_000;
        using LocalExecutor node = new();
        node.Run(Request.Parse($"HSETEX k PXAT {time} FIELDS 1 f v"));
        byte[] ofRedis = node.Run("DUMP", "k").Text;
        byte[] ofValkey =
        [
            (byte)RdbType.HashMetadataPreRelease, 1, 1, (byte)'f', 1, (byte)'v', .. BitConverter.GetBytes(time),
            .. new byte[RdbFormat.DumpFooterLength],
        ];

        Assert.That(Ask(node, "RESTORE", "a", "0", Stamp(ofRedis, NewerValkey)), Does.StartWith("-ERR Bad data"));
        foreach (string payload in (string[])[Stamp(ofRedis, NewerRedis), Stamp(ofValkey, NewerValkey)])
        {
            Assert.That(Ask(node, "RESTORE", "a", "0", payload, "REPLACE"), Is.EqualTo("+OK"));
            Assert.That(Ask(node, "HPEXPIRETIME", "a", "FIELDS", "1", "f"), Is.EqualTo($"[:{time}]"));
        }
    }

    [Test]
    public void AWrongChecksum_IsStillRefused()
    {
        using LocalExecutor node = new();
        node.Run("SET", "k", "text");
        string payload = Stamp(node.Run("DUMP", "k").Text, NewerValkey);

        Assert.That(Ask(node, "RESTORE", "copy", "0", payload.Replace("text", "next", StringComparison.Ordinal)),
            Is.EqualTo(Refusal));
    }

    [TestCase(Before, NewerValkey, null)]
    [TestCase(Before, RdbFormat.Valkey, RdbFormat.Valkey)]
    [TestCase(GroupVersion.FuturePayloads, RdbFormat.Valkey, RdbFormat.Version)]
    [TestCase(GroupVersion.FuturePayloads, NewerValkey, RdbFormat.Version)]
    [TestCase(GroupVersion.FuturePayloads, NewerRedis, RdbFormat.Version)]
    public void Functions_AreRestoredFromTheRaiseOn_AndReachReplicasInTheirVersion(int group, int version, int? sent)
    {
        using LocalExecutor node = new() { Version = group };
        node.Run("FUNCTION", "LOAD", Library);
        byte[] dump = node.Run("FUNCTION", "DUMP").Text;
        foreach (string[] policy in (string[][])[[], ["REPLACE"]])
        {
            node.Run("FUNCTION", "FLUSH");
            List<byte> effects = RecordEffects(node);

            Assert.That(Ask(node, ["FUNCTION", "RESTORE", Stamp(dump, version), .. policy]),
                Is.EqualTo(sent is null ? Refusal : "+OK"));

            byte[] expected = sent is null ? []
                : TestClient.Encode(new Request(["FUNCTION", "RESTORE", Stamp(dump, sent.Value), .. policy]));
            Assert.That(effects, Is.EqualTo(expected));
            Assert.That(Ask(node, "FCALL", "one", "0"), Does.StartWith(sent is null ? "-ERR" : ":1"));
        }
    }

    private static List<byte> RecordEffects(LocalExecutor node)
    {
        List<byte> effects = [];
        EffectStream.Of(node.Context).EntryApplied += commands => effects.AddRange(commands);
        return effects;
    }

    private static string Ask(LocalExecutor node, params string[] words) => ReplyText.Of(node.Run(words));
}
