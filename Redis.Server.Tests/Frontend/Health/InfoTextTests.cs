using System.Text;
using NUnit.Framework;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Tests.Frontend.Health;

internal sealed class InfoTextTests
{
    [TestCase("keys=1,expires=0,avg_ttl=0")]
    [TestCase("p50=1.003,p99.9=2.007")]
    [TestCase("name=tcp,bind=*,bind=-::*,port=6379")]
    [TestCase("Delete keys, or add a group")]
    [TestCase("'CN=node' has expired")]
    public void AValueThatClientsCanParse_IsUnchanged(string value) =>
        Assert.That(LineOf(value), Is.EqualTo($"name:{value}\r\n"));

    [TestCase("'CN=a' expires, in 3 days", "'CN=a' expires; in 3 days")]
    [TestCase("CN=a, O=b", "CN=a; O=b")]
    [TestCase("renew 'CN=a' in /a,b/ca.crt", @"renew 'CN\x3da' in /a,b/ca.crt")]
    [TestCase("name=unix,bind=/a,b", @"name\x3dunix,bind\x3d/a,b")]
    [TestCase("a\r\nloading:1", "a  loading:1")]
    [TestCase("a\vb\u001cc\u2028d", "a b c d", TestName = "{m}(rare line breaks)")]
    public void FreeText_LooksLikeNeitherPairsNorSeveralLines(string value, string expected) =>
        Assert.That(LineOf(value), Is.EqualTo($"name:{expected}\r\n"));

    [Test]
    public void OnlyBytesThatAreNotUtf8_AreReplaced() =>
        Assert.That(LineOf("é\uDCFF"), Is.EqualTo("name:é\uFFFD\r\n"));

    private static string LineOf(string value)
    {
        StringBuilder text = new();
        InfoText.Fields(text, ("name", value));
        return text.ToString();
    }
}
