using System.Buffers.Binary;
using System.IO.Hashing;
using NUnit.Framework;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Engine.Rdb;

internal sealed class ChecksumTests
{
    [Test]
    public void TheCheckValue_IsThatOfTheJonesPolynomial()
        => Assert.That(RdbFormat.ChecksumOf("123456789"u8), Is.EqualTo(0xe9c6d914c4b8d9caUL));

    /// <summary>Redis 8.8 has dumped these strings.</summary>
    [TestCase("00c00a0e001cc48f3a5d9d77ca")]
    [TestCase("002454686520717569636b2062726f776e20666f78206a756d7073206f766572206120646f670e00517642b3e4bc9a94")]
    public void APayloadOfRedis_EndsWithItsChecksum(string hex)
    {
        byte[] payload = Convert.FromHexString(hex);
        Assert.That(RdbFormat.ChecksumOf(payload.AsSpan(..^8)),
            Is.EqualTo(BinaryPrimitives.ReadUInt64LittleEndian(payload.AsSpan(^8))));
    }

    [Test]
    public void BulkAndBytewiseChecksums_AgreeForAnyLength()
    {
        byte[] data = new byte[600];
        new Random(1).NextBytes(data);
        Crc64 bytewise = new(RdbFormat.Crc);
        for (int length = 1; length <= data.Length; length++)
        {
            bytewise.Append(data.AsSpan(length - 1, 1));
            Assert.That(RdbFormat.ChecksumOf(data.AsSpan(0, length)), Is.EqualTo(bytewise.GetCurrentHashAsUInt64()),
                $"{length} bytes");
        }
    }

    [FsCheck.NUnit.Property]
    public bool IncrementalAndOneShotChecksums_Agree(byte[] first, byte[] second)
    {
        Crc64 incremental = new(RdbFormat.Crc);
        incremental.Append(first);
        incremental.Append(second);
        return incremental.GetCurrentHashAsUInt64() == RdbFormat.ChecksumOf([.. first, .. second]);
    }
}
