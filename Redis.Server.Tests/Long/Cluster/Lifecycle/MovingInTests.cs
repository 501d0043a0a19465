using NUnit.Framework;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Cluster.Lifecycle;

/// <summary>Another server's file seeds a cluster, or the operator is told why it cannot.</summary>
[TestFixture]
[Category("Long")]
internal sealed class MovingInTests() : FreshCluster(0)
{
    private const ulong RedisRaft = 0xade762b2b69fb401;

    [TestCase(true)]
    [TestCase(false, TestName = "Also without a checksum (rdbchecksum no)")]
    public async Task AnIntactFile_IsNotReportedAsDamaged(bool hasChecksum)
    {
        TestNode node = await StartWithAsync(FileOf(output => AddKey(output, database: 16), hasChecksum));
        string refusal = await node.AskAsync("RAFT.CLUSTER", "INIT");
        Assert.That(refusal,
            Does.StartWith("-ERR").And.Contain("is whole")
                .And.Contain("keys in database 16, and this server has 16 databases").And.Contain("save there again"));
        Assert.That(refusal, Does.Not.Contain("damaged").And.Not.Contain("backup"));

        // A supported file is then accepted.
        File.WriteAllBytes(Path.Combine(node.Directory, "dump.rdb"),
            FileOf(output => AddKey(output, database: 15), hasChecksum));
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK"));
        using TestClient client = await node.ConnectAsync();
        Assert.That(await client.AskAsync("EXISTS", "key"), Is.EqualTo(":0"));
        Assert.That(await client.AskAsync("SELECT", "15"), Is.EqualTo("+OK"));
        Assert.That(await client.AskAsync("GET", "key"), Is.EqualTo("$value"));
    }

    [Test]
    public async Task ForADamagedFile_TheErrorAdvisesCopyingItAgain()
    {
        byte[] file = FileOf(output => AddKey(output, database: 0), hasChecksum: true);
        file[^12] ^= 1;
        TestNode node = await StartWithAsync(file);
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT"),
            Does.Contain("is damaged: Wrong checksum").And.Contain("Copy it once more"));
    }

    [Test]
    public async Task ASnapshotOfRedisRaft_SeedsACluster()
    {
        TestNode node = await StartWithAsync(FileOf(output =>
        {
            output.Byte((byte)RdbOpcode.ModuleAux);
            output.Length(RedisRaft);
            output.Raw([2, 1, 5, 2, (byte)'i', (byte)'d', 0]); // a number, a string, the end
            AddKey(output, database: 0);
        }, hasChecksum: true));
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK"));
        Assert.That(await node.AskAsync("GET", "key"), Is.EqualTo("$value"));
    }

    private static void AddKey(RdbOutput output, byte database)
    {
        output.Raw([(byte)RdbOpcode.SelectDb, database]);
        RdbFile.WriteKey(output, "key"u8, RdbType.String, expiry: -1);
        output.String("value"u8);
    }

    private static byte[] FileOf(Action<RdbOutput> write, bool hasChecksum)
    {
        using RdbOutput output = new(compress: false);
        output.Raw("REDIS0010"u8);
        write(output);
        output.Byte((byte)RdbOpcode.Eof);
        output.Int64LittleEndian(hasChecksum ? (long)RdbFormat.ChecksumOf(output.Written) : 0);
        return output.Written.ToArray();
    }

    private async Task<TestNode> StartWithAsync(byte[] file)
    {
        string directory = Directory.CreateDirectory(Path.Combine(Cluster.Root, "new")).FullName;
        await File.WriteAllBytesAsync(Path.Combine(directory, "dump.rdb"), file);
        TestNode node = Cluster.Open("new", LoopbackPorts.Next());
        await node.ReadyAsync();
        return node;
    }
}
