using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Engine.Rdb;

/// <summary>What the reader accepts from other servers and versions, and how it explains a refusal.</summary>
internal sealed class RdbReaderTests
{
    // A module type's id: nine letters of six bits each, and a version.
    private const string OtherModule = "\u0081\u007b\u0016\u00a6\u00a6\u0057\u00be\u00d4\u0003";

    [TestCase("REDIS0099\u001c\u0001k", "Key 'k' is of type 28 of RDB version 99")]
    [TestCase("REDIS0099\u00f2", "a record 242 of RDB version 99")]
    [TestCase("REDIS0010\u00f2", "Unknown record 242")]
    [TestCase("VALKEY080\u0018\u0001k", "Unknown value type 24")]
    [TestCase("VALKEY082\u0018\u0001k", "Key 'k' is of type 24 of RDB version 82")]
    [TestCase("VALKEY080\u00f3", "slots that are on their way from another node")]
    [TestCase("REDIX0010", "Not an RDB file")]
    [TestCase("", "Unexpected end")]
    [TestCase("REDIS0010\u00fe\u0003\0\u0001k\u0001v", "keys in database 3, and this server has 3")]
    [TestCase("REDIS0010\u0007\u0001m" + OtherModule, "Key 'm' is of the module type 'example-1'")]
    [TestCase("REDIS0010\u0016\u0001h", "Key 'h' is a hash in the form of a release candidate")]
    [TestCase("REDIS0010\u00f7" + OtherModule + "\u0002\u0001\u0002\u0001\0", "data of the module 'example-1'")]
    [TestCase("REDIS0010\u00f7" + OtherModule + "\u0002\u0001\u0002\0\u0005\0\0", "data of the module 'example-1'")]
    [TestCase("REDIS0010\u00f6", "functions in the form of a release candidate")]
    [TestCase("REDIS0010\0\u0001k", "Unexpected end")]
    [TestCase("REDIS0010\u0001\u0001k\u0081\u00ff\u00ff\u00ff\u00ff\u00ff\u00ff\u00ff\u00ff",
        "Impossible number of elements")]
    [TestCase("REDIS0010\0\u0001k\u0001v\0\u0001k\u0001v\u00ff\0\0\0\0\0\0\0\0", "Key 'k' is there twice")]
    [TestCase("REDIS0010\0\u0001k\u0001v\u00ff12345678", "Wrong checksum")]
    public void Errors_SayWhatIsWrong(string file, string expected)
    {
        RdbReader reader = new(new MemoryStream(Encoding.Latin1.GetBytes(file)), new DataOptions())
        {
            DatabaseLimit = 3,
        };
        Assert.That(
            () => reader.Load(new Databases()),
            Throws.InstanceOf<RdbFormatException>().With.Message.Contains(expected));
    }

    [Test]
    public void RecordsOfUnusedModules_AreSkippedOnceAllMembersDoSo()
    {
        const string file = "REDIS0012\u00f7" + OtherModule + "\u0002\u0001\u0002\0\0" + "\0\u0001k\u0001v"
            + "\u00f7" + OtherModule + "\u0002\u0002\0" + "\u00ff\0\0\0\0\0\0\0\0";

        Assert.That(Load(GroupVersion.UnusedModules).Count, Is.EqualTo(1));
        Assert.That(() => Load(GroupVersion.UnusedModules - 1), Throws.InstanceOf<RdbUnsupportedException>());

        static Databases Load(int version)
        {
            using MemoryStream input = new(Encoding.Latin1.GetBytes(file));
            Databases loaded = new();
            new RdbReader(input, new DataOptions()) { GroupVersion = version }.Load(loaded);
            return loaded;
        }
    }

    [Test]
    public void FieldsOfValkeysHashes_KeepTheirTimes()
    {
        // A hash of two fields: name, value, and expiry or -1.
        const string file = "VALKEY080\u0016\u0001h\u0002"
            + "\u0001f\u0001v\u00ff\u00ff\u00ff\u00ff\u00ff\u00ff\u00ff\u00ff" + "\u0001g\u0001w\u0001\u0002\0\0\0\0\0\0"
            + "\u00ff\0\0\0\0\0\0\0\0";
        Databases loaded = new();
        new RdbReader(new MemoryStream(Encoding.Latin1.GetBytes(file)), new DataOptions()).Load(loaded);
        HashValue hash = (HashValue)loaded[0].Peek("h"u8).Object!;
        Assert.That(hash.Count, Is.EqualTo(2));
        Assert.That(hash.Expiry!.TimeOf("f"u8), Is.Negative);
        Assert.That(hash.Expiry.TimeOf("g"u8), Is.EqualTo(513));
    }

    [Test]
    public void RedisRaftsOwnMetadata_IsSkipped()
    {
        // A number, a string, a float, a double, the end; then a key.
        const string file = "REDIS0010\u00f7\u0081\u00ad\u00e7\u0062\u00b2\u00b6\u009f\u00b4\u0001"
            + "\u0002\u0001\u0005\u0002ab\u00031234\u000412345678\0" + "\0\u0001k\u0001v\u00ff\0\0\0\0\0\0\0\0";
        Databases loaded = new();
        new RdbReader(new MemoryStream(Encoding.Latin1.GetBytes(file)), new DataOptions()).Load(loaded);
        Assert.That(loaded.Count, Is.EqualTo(1));
    }
}
