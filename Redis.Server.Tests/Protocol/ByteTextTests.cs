using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Protocol;

internal sealed class ByteTextTests
{
    [Test]
    public void AnyBytes_RoundTrip() =>
        Prop.ForAll(ArbMap.Default.ArbFor<byte[]>(),
            bytes => ByteText.Encode(ByteText.Decode(bytes)).SequenceEqual(bytes))
            .Check(TestDefaults.Properties);

    [TestCase("Schlüssel")]
    [TestCase("\U0001F480 and \U0001F600")] // the first one's low surrogate is U+DC80
    public void ValidUtf8_IsDecoded(string text)
    {
        Assert.That(ByteText.Decode(System.Text.Encoding.UTF8.GetBytes(text)), Is.EqualTo(text));
        Assert.That(ByteText.Encode(text), Is.EqualTo(System.Text.Encoding.UTF8.GetBytes(text)));
    }

    [Test]
    public void AnInvalidSequence_KeepsItsBytes_BetweenValidOnes()
    {
        byte[] bytes = [.. "ü"u8, 0xE4, .. "\U0001F480"u8, 0xF0, 0x9F, 0x92, (byte)'x', 0xED, 0xB2, 0x80];
        string text = ByteText.Decode(bytes);
        Assert.That(text, Does.StartWith("ü").And.Contain("\U0001F480").And.Contain("x"));
        Assert.That(ByteText.Encode(text), Is.EqualTo(bytes));
    }

    [Test]
    public void ASurrogateThatEscapesNoByte_BecomesAReplacementCharacter() =>
        Assert.That(ByteText.Encode("\uD800\uDC80x\uD800 \uDFFF"), Is.EqualTo("\U00010080x\uFFFD \uFFFD"u8.ToArray()));
}
