using System.Globalization;
using NUnit.Framework;
using Redis.Server.Tests.Oracle.Families;

namespace Redis.Server.Tests.Harness;

/// <summary>Compares all that two servers hold.</summary>
internal static class Datasets
{
    // name, consumers, pending, last-delivered-id; then entries-read and lag.
    private const int KnownToReplicas = 8;

    private static readonly ReplyTable Rules = new ReplyTable([])
        .With("get", HyperLogLogFamily.GetInAPipeline)
        .With("zrange", ReplyRule.When("Redis 7.0 writes scores with 17 digits",
            (ours, theirs) => Scored(ours).SequenceEqual(Scored(theirs))))
        .With("pexpiretime", ReplyRule.Near(static () => 0, "times are absolute"))
        .With("xinfo", ReplyRule.When("Redis tells its replicas neither how far groups have read nor of consumers who got nothing", (ours, theirs) =>
            ours.Elements.Zip(theirs.Elements).All(pair => Known(pair.First).SequenceEqual(Known(pair.Second)))));

    /// <summary>Asserts that both servers have the same keys with the same values and expiry times.</summary>
    public static void AssertEqual(int port, int other)
    {
        using OracleConnection one = new(port, 2), two = new(other, 2);
        List<Request> reads = [.. Dataset.Read(request => one.Run([request])[0]).SelectMany(Readable)];
        IReadOnlyList<Reply> first = one.Run(reads), second = two.Run(reads);
        for (int i = 0; i < reads.Count; i++)
            Assert.That(Rules.AreAlike(reads[i], first[i], second[i]), $"{reads[i]}\n{first[i]}\n{second[i]}");

        Assert.That(reads, Has.Count.GreaterThan(3));
    }

    private static IEnumerable<(string, double)> Scored(Reply members) => members.Elements.Chunk(2).Select(pair =>
        (pair[0].AsString, double.Parse(pair[1].AsString.Replace("inf", "Infinity"), CultureInfo.InvariantCulture)));

    private static string[] Known(Reply group)
    {
        string[] known = [.. group.Elements.Take(KnownToReplicas).Select(element => element.AsString)];
        return known is [var name, var value, _, _, .. var rest and [_, "0", ..]] ? [name, value, .. rest] : known;
    }

    /// <summary>Rewrites a read so that its reply does not depend on the value's history.</summary>
    private static IEnumerable<Request> Readable(Request request) => request.Name switch
    {
        "object" => [],
        "xinfo" => [new Request([[.. "XRANGE"u8], request.Args[2], [.. "-"u8], [.. "+"u8]]),
            new Request([[.. "XINFO"u8], [.. "GROUPS"u8], request.Args[2]])],
        _ => [request],
    };
}
