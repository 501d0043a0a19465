using NUnit.Framework;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>Numbers that a script passes to commands are stored as a user would write them.</summary>
[TestFixture]
internal sealed class ScriptNumberTests
{
    [TestCase("0.1", "0.1", "0.10000000000000001")]
    [TestCase("1/3", "0.3333333333333333", "0.33333333333333331")]
    [TestCase("3.0", "3", "3")]
    [TestCase("-0.0", "0", "-0")]
    [TestCase("2^60", "1152921504606846976", "1.152921504606847e+18")]
    [TestCase("-2^62", "-4611686018427387904", "-4.6116860184273879e+18")]
    [TestCase("2^63", "9223372036854776000", "9.2233720368547758e+18")]
    [TestCase("1e17", "100000000000000000", "1e+17")]
    [TestCase("1e19", "1e+19", "1e+19")]
    [TestCase("1e-7", "1e-7", "9.9999999999999995e-08")]
    [TestCase("-1/0", "-inf", "-inf")]
    [TestCase("0/0", "-nan", "-nan")]
    public void ANumber_HasItsShortestFormOnceAllMembersSupportIt(string number, string text, string before)
    {
        using LocalExecutor node = new();
        string[] call = ["EVAL", $"redis.call('SET', 'k', {number}) return redis.call('GET', 'k')", "0"];
        Assert.That(node.Run(call).AsString, Is.EqualTo(text));
        node.Version = GroupVersion.ScriptNumbers - 1;
        Assert.That(node.Run(call).AsString, Is.EqualTo(before));
    }

    [TestCase("0.1", "0.1")]
    [TestCase("2^60", "1152921504606846976")]
    [TestCase("0/0", "nan")]
    public void ADoubleInAReply_IsWrittenAsAllOthers(string number, string text)
    {
        using LocalExecutor node = new();
        Assert.That(node.Run("EVAL", $"return {{double = {number}}}", "0").AsString, Is.EqualTo(text));
    }
}
