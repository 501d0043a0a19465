using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Frontend.Configuration;

internal sealed class WordsTests
{
    [TestCase("port 6379", "port|6379")]
    [TestCase("  a \t b  ", "a|b")]
    [TestCase("a \"b c\" d", "a|b c|d")]
    [TestCase("a \"\\x41\\n\\t\\\"\\\\\"", "a|A\n\t\"\\")]
    [TestCase("a 'b \\' \"c\"' d", "a|b ' \"c\"|d")]
    [TestCase("a \"\"", "a|")]
    [TestCase("a 'x\\n'", "a|x\\n")]
    [TestCase("a \"Schl\\xc3\\xbcssel\"", "a|Schlüssel")]
    [TestCase("a Schl\"\\xc3\\xBC\"", "a|Schlü")]
    public void Split_FollowsRedisRules(string line, string expected) =>
        Assert.That(ConfigTokenizer.Split(line), Is.EqualTo(expected.Split('|')));

    [TestCase("a \"b")]
    [TestCase("a 'b")]
    [TestCase("a \"b\"c")]
    [TestCase("a \"b\\\"")]
    public void Split_RefusesUnbalancedQuotes(string line) => Assert.That(ConfigTokenizer.Split(line), Is.Null);

    [TestCase("p\\xe4ss", 0xE4)]
    [TestCase("\\xFF", 0xFF)]
    public void Split_TakesAnEscapeForAByte(string quoted, byte expected) =>
        Assert.That(ByteText.Encode(ConfigTokenizer.Split($"a \"{quoted}\"")![1]),
            Has.Member(expected).And.Length.EqualTo(quoted.Length - 3));

    [Test]
    public void Quote_KeepsEveryByte()
    {
        Prop.ForAll(
            ArbMap.Default.ArbFor<byte[]>(),
            bytes =>
            {
                string quoted = ConfigTokenizer.Quote(ByteText.Decode(bytes));
                return ConfigTokenizer.Split("a " + quoted) is [_, var word]
                    && ByteText.Encode(word).SequenceEqual(bytes)
                    && quoted.IndexOfAny(['\r', '\n']) < 0;
            }).Check(TestDefaults.Properties);
    }

    [Test]
    public void Quote_ProtectsSpacesOfAllKinds([Values("a\u00A0b", "a\u2003b", "a\u0085b")] string text) =>
        Assert.That(ConfigTokenizer.Split(ConfigTokenizer.Quote(text)), Is.EqualTo(new[] { text }));

    [Test]
    public void Quote_IsUndoneBySplit()
    {
        Prop.ForAll(
            ArbMap.Default.ArbFor<string[]>(),
            words =>
            {
                string[] original = [.. words.Select(w => w ?? "")];
                return ConfigTokenizer.Split(string.Join(' ', original.Select(ConfigTokenizer.Quote)))!.SequenceEqual(
                    original);
            }).Check(TestDefaults.Properties);
    }
}
