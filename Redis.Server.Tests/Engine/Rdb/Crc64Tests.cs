using NUnit.Framework;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Engine.Rdb;

internal sealed class Crc64Tests
{
    [Test]
    public void TheCheckValue_IsThatOfTheJonesPolynomial()
        => Assert.That(Crc64.Update(0, "123456789"u8), Is.EqualTo(0xe9c6d914c4b8d9caUL));

    [Test]
    public void BulkAndBytewiseChecksums_AgreeForAnyLength()
    {
        byte[] data = new byte[600];
        new Random(1).NextBytes(data);
        ulong expected = 7;
        for (int length = 1; length <= data.Length; length++)
        {
            expected = Crc64.Update(expected, [data[length - 1]]);
            Assert.That(Crc64.Update(7, data.AsSpan(0, length)), Is.EqualTo(expected), $"{length} bytes");
        }
    }

    [FsCheck.NUnit.Property]
    public bool IncrementalAndOneShotChecksums_Agree(byte[] first, byte[] second)
        => Crc64.Update(Crc64.Update(0, first), second) == Crc64.Update(0, (byte[])[.. first, .. second]);
}
