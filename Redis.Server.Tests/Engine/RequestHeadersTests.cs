using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;

namespace Redis.Server.Tests.Engine;

[TestFixture]
internal sealed class RequestHeadersTests
{
    private const string Request = "*1\r\n$6\r\nDBSIZE\r\n";
    private const string Zeros = "\0\0\0\0\0\0\0";
    private const string WatchedHeader = $"\x1d\0\x05{Zeros}\x06{Zeros}\x01\0\0\0k";

    // From the outermost header to the innermost: how it is set, and the bytes that it makes of an inner payload.
    private static readonly (Func<RequestHeaders, RequestHeaders> Set, Func<string, string> Wrap)[] Layouts =
    [
        (headers => headers with { Watched = Bytes(WatchedHeader) }, inner => WatchedHeader + inner),
        (headers => headers with { User = UserPayload.Header("u", revision: 7, isShared: true) },
            inner => $"\x1f\x07{Zeros}\x01\x01\0\0\0u{inner}"),
        (headers => headers with { IsResp3 = true }, inner => $"R{inner}"),
        (headers => headers with { ResumedDeadline = 8, ResumedFingerprint = 9 },
            inner => $"!\x08{Zeros}\x09{Zeros}{inner}"),
        (headers => headers with { Database = 3 }, inner => $"*3\r\n$6\r\nSELECT\r\n$4\r\n\x03\0\0\0\r\n{Bulk(inner)}"),
        (headers => headers with { IsAsking = true }, inner => $"\x19{inner}"),
        (headers => headers with { Limits = new(1, 2), Flags = new() { LacksReplicas = true, SlotRevision = 4 } },
            inner => $"\x12\x14\x01{Zeros}\x02{Zeros}\x04{Zeros}{inner}"),
        (headers => headers with { Caller = Bytes("rules") }, inner => $"\x11\x05\0\0\0rules{inner}"),
        (headers => headers with { ReplyVersion = 2, Token = Bytes("t") },
            inner => $"*4\r\n$11\r\nRAFT.ANSWER\r\n$1\r\n2\r\n$1\r\nt\r\n{Bulk(inner)}"),
        (headers => headers with { HasLocalReplies = true }, inner => $"*2\r\n$11\r\nRAFT.LOCALS\r\n{Bulk(inner)}"),
        (headers => headers with { AsOf = Bytes("Tt") },
            inner => $"*3\r\n$9\r\nRAFT.PAST\r\n$2\r\nTt\r\n{Bulk(inner)}"),
    ];

    [Test]
    public void EveryCombination_HasItsStoredBytes_AndIsReadBack()
    {
        for (int combination = 0; combination < 1 << Layouts.Length; combination++)
        {
            RequestHeaders headers = default;
            string expected = Request;
            foreach (int i in Enumerable.Range(0, Layouts.Length).Reverse().Where(i => (combination >> i & 1) != 0))
            {
                headers = Layouts[i].Set(headers);
                expected = Layouts[i].Wrap(expected);
            }

            if (headers is { HasLocalReplies: true, Token: null })
                continue; // only a transaction with a token has that header

            ReadOnlySpan<byte> payload = headers.Wrap(Bytes(Request));
            Assert.That(Text(payload), Is.EqualTo(expected));
            Assert.That(Envelope.IsBareCommand(payload), Is.EqualTo(combination == 0));

            RequestHeaders taken = RequestHeaders.Take(ref payload);
            Assert.That((Text(payload), Text(taken.Wrap(payload))), Is.EqualTo((Request, expected)));
        }
    }

    [Test]
    public void EachFlag_HasItsStoredBit_BeforeTheDefaultLimits()
    {
        RequestFlags[] flags =
        [
            new() { IsOutOfMemory = true }, new() { SpansGroups = true }, new() { LacksReplicas = true },
            new() { ReleasesToken = true }, new() { SlotRevision = RequestFlags.NoSlotRevision },
        ];
        byte[][] payloads = [.. flags.Select(one => new RequestHeaders { Flags = one }.Wrap(Bytes(Request)))];

        Assert.That(payloads.Select(payload => payload[1]), Is.EqualTo([1, 2, 4, 8, 16]));
        Assert.That(payloads.Select(payload => new Envelope(payload).Flags), Is.EqualTo(flags));
        Assert.That(payloads.Select(payload => new Envelope(payload).Limits), Is.All.EqualTo(ScriptLimits.Default));
    }

    [Test]
    public void DefaultLimits_AndAReplyInResp2_NeedNoHeader() => Assert.That(
        Text(new RequestHeaders { Limits = ScriptLimits.Default, ReplyVersion = 2 }.Wrap(Bytes(Request))),
        Is.EqualTo(Request));

    [Test]
    public void AResumedCommandWithoutAToken_AndAReplyInResp3_HaveTheirStoredBytes() => Assert.That(
        Text(new RequestHeaders { ResumedDeadline = 8, ReplyVersion = 3 }.Wrap(Bytes(Request))),
        Is.EqualTo($"\x1c\x08{Zeros}*4\r\n$11\r\nRAFT.ANSWER\r\n$1\r\n3\r\n$0\r\n\r\n{Bulk(Request)}"));

    private static string Bulk(string contents) => $"${contents.Length}\r\n{contents}\r\n";

    private static byte[] Bytes(string text) => Encoding.Latin1.GetBytes(text);

    private static string Text(ReadOnlySpan<byte> bytes) => Encoding.Latin1.GetString(bytes);
}
