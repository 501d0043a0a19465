using System.Buffers.Binary;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Engine.Commands;

/// <summary>
/// Results that changed with <see cref="GroupVersion.Redis88Details"/>, and what older groups still do.
/// </summary>
internal sealed class Redis88DetailsTests
{
    private const int Older = GroupVersion.Redis88Details - 1;

    [TestCase("4-0", ":0")]
    [TestCase("9-0", "null")]
    public void TheLagOfAGroup_IsNeverNegative(string lastId, string lag)
    {
        string[] lines =
        [
            .. Enumerable.Range(1, 4).Select(n => $"XADD s {n}-0 n 1"), "XGROUP CREATE s g 0",
            "XREADGROUP GROUP g c STREAMS s >", "XTRIM s MAXLEN 1", $"XSETID s {lastId} ENTRIESADDED 1",
        ];
        using LocalExecutor older = Begin(Older, lines), newer = Begin(GroupVersion.Newest, lines);
        Reply told = newer.Run("XINFO", "GROUPS", "s").Elements[0].Elements[^1];
        Assert.That(told.IsNull ? "null" : ReplyText.Of(told), Is.EqualTo(lag));
        Assert.That(Ask(newer, "XINFO STREAM s FULL"), Does.Not.Contain(":-3"));
        Assert.That(Ask(older, "XINFO GROUPS s"), Does.Contain("$lag, :-3"));
    }

    [Test]
    public void HRandField_DrawsByIndex_AlsoIfFieldsExpire()
    {
        // A walk over the hash would give the fields in their order, and not in that of the draws.
        using LocalExecutor plain = LargeHash(GroupVersion.Newest, "HPERSIST h FIELDS 1 f1"),
            expiring = LargeHash(GroupVersion.Newest, "HEXPIRE h 100 FIELDS 1 f1"),
            older = LargeHash(Older, "HEXPIRE h 100 FIELDS 1 f1");
        string[] drawn = Draw(plain, 20);
        Assert.That(Draw(expiring, 20), Is.EqualTo(drawn));
        Assert.That(Draw(older, 20), Is.EquivalentTo(drawn).And.Not.EqualTo(drawn));
    }

    [TestCase(500, 100)]
    [TestCase(500, 499)]
    [TestCase(998, 1)]
    [TestCase(998, -50)]
    public void HRandField_SkipsDueFields(int due, int count)
    {
        string fields = string.Join(' ', Enumerable.Range(0, due).Select(i => $"f{i}"));
        using LocalExecutor local = LargeHash(GroupVersion.Newest, $"HEXPIRE h 1 FIELDS {due} {fields}");
        local.Options = local.Options with { ExpiresActively = false };
        local.Tick(local.Now + 2000);
        string[] drawn = Draw(local, count);
        Assert.That(drawn, Has.Length.EqualTo(Math.Abs(count)));
        Assert.That(drawn.Select(field => int.Parse(field[1..], null)), Is.All.GreaterThanOrEqualTo(due));
        if (count > 0)
            Assert.That(drawn, Is.Unique);
    }

    [TestCase("HEXPIRE h 100 FIELDS 1 a NX")]
    [TestCase("HGETEX h FIELDS 1 a EX 100")]
    [TestCase("HSETEX h FXX FIELDS 1 a fields EX 100")]
    public void AnOption_MayFollowTheFields(string line)
    {
        using LocalExecutor older = Begin(Older, "HSET h a 1"), newer = Begin(GroupVersion.Newest, "HSET h a 1", line);
        Assert.That(Ask(newer, "HTTL h FIELDS 1 a"), Is.EqualTo("[:100]"));
        Assert.That(Ask(older, line), Does.StartWith("-ERR"));
    }

    [TestCase(Older, "-OOM")]
    [TestCase(GroupVersion.Newest, "[:1]")]
    public void HExpire_RunsOverMaxMemory(int version, string reply)
    {
        using LocalExecutor local = Begin(version, "HSET h a 1");
        local.IsOutOfMemory = true;
        Assert.That(Ask(local, "EVAL \"return redis.call('HEXPIRE', 'h', 100, 'FIELDS', 1, 'a')\" 0"),
            Does.StartWith(reply));
    }

    [Test]
    public void AnAutomaticId_FromBeforeTheUpgrade_IsRecognized()
    {
        using LocalExecutor local = Begin(Older);
        string id = Ask(local, "XADD s IDMPAUTO p * a 1");
        local.Version = GroupVersion.Newest;
        Assert.That(Ask(local, "XADD s IDMPAUTO p * a 1"), Is.EqualTo(id));
    }

    [TestCase(GroupVersion.Newest, 15, RdbType.String, "+OK")]
    [TestCase(GroupVersion.Newest, 14, RdbType.Array, "an array of Redis 8.8")]
    [TestCase(GroupVersion.Newest, 15, RdbType.FirstHashTemplate, "a hash with a template of Redis 8.10")]
    [TestCase(GroupVersion.FuturePayloads - 1, 16, RdbType.String, "payload version")]
    [TestCase(Older, 15, RdbType.String, "payload version")]
    public void APayloadOfRdb15_IsRestoredOrRefusedByName(int group, int version, RdbType type, string reply)
    {
        byte[] payload = [(byte)type, 1, (byte)'v', (byte)version, 0, .. new byte[sizeof(ulong)]];
        BinaryPrimitives.WriteUInt64LittleEndian(payload.AsSpan(5), RdbFormat.ChecksumOf(payload.AsSpan(0, 5)));
        using LocalExecutor local = Begin(group);
        Assert.That(ReplyText.Of(local.Run(new Request([[.. "RESTORE"u8], [.. "k"u8], [.. "0"u8], payload]))),
            Does.Contain(reply));
    }

    [TestCase((byte)RdbType.String, null)]
    [TestCase((byte)RdbType.Array, "Key 'k' is an array of Redis 8.8")]
    [TestCase((byte)RdbType.LastHashTemplate, "Key 'k' is a hash with a template of Redis 8.10")]
    [TestCase((byte)RdbOpcode.HashTemplate, "It has hash templates of Redis 8.10")]
    [TestCase((byte)RdbOpcode.SlotImport, "It has keys with metadata of a module")]
    public void AFileOfRdb15_IsLoadedOrRefusedByName(byte record, string? refusal)
    {
        using MemoryStream file = new(
            [.. "REDIS0015"u8, record, 1, (byte)'k', 1, (byte)'v', (byte)RdbOpcode.Eof, .. new byte[sizeof(ulong)]]);
        Databases databases = new();
        void Load() => new RdbReader(file, new DataOptions()).Load(databases);
        Assert.That(Load, refusal is null ? Throws.Nothing
            : Throws.TypeOf<RdbUnsupportedException>().With.Message.StartsWith(refusal));
        Assert.That(databases[0].Count, Is.EqualTo(refusal is null ? 1 : 0));
    }

    private static LocalExecutor LargeHash(int version, string then) =>
        Begin(version, $"HSET h {string.Join(' ', Enumerable.Range(0, 1000).Select(i => $"f{i} 1"))}", then);

    private static string[] Draw(LocalExecutor local, int count) =>
        [.. local.Run("HRANDFIELD", "h", $"{count}").Elements.Select(field => field.AsString)];

    private static string Ask(LocalExecutor local, string line) => ReplyText.Of(local.Run(Request.Parse(line)));

    private static LocalExecutor Begin(int version, params string[] lines)
    {
        LocalExecutor local = new() { Version = version };
        foreach (string line in lines)
            Assert.That(local.Run(Request.Parse(line)).Kind, Is.Not.EqualTo('-'), line);
        return local;
    }
}
