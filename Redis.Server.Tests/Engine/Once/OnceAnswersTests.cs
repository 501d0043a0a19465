using System.Globalization;
using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Once;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Engine.Once;

/// <summary>Tests the stored replies to requests with a token against a dictionary model.</summary>
internal sealed class OnceAnswersTests
{
    private const int Kept = 1000;

    [Test]
    public void FindsUnexpiredAnswers_AndForgetsTheRest()
    {
        StoredReplies answers = new();
        Random random = new(1);
        Dictionary<string, (string Answer, long Until)> expected = [];
        for (int now = 0; now < 60_000; now++)
        {
            string token = $"{random.Next(20_000)}";
            if (!TryFind(answers, token, now, out _))
            {
                string answer = new('x', random.Next(100) == 0 ? random.Next(100_000) : random.Next(20));
                answers.Add(Request(token, now, now % 16384, 2), Bytes(answer), now + Kept);
                expected[token] = (answer, now + Kept);
            }

            answers.ExpireDue(now);
            string other = $"{random.Next(20_000)}";
            bool isKept = expected.TryGetValue(other, out (string Answer, long Until) known) && known.Until > now;
            Assert.That(TryFind(answers, other, now, out StoredReply found), Is.EqualTo(isKept));
            if (isKept)
                Assert.That(Encoding.ASCII.GetString(found.Reply), Is.EqualTo(known.Answer));
        }

        Assert.That(answers.Count, Is.LessThan(3 * Kept));
        Assert.That(answers.MemoryBytes, Is.LessThan(3 * Kept * 1000));
        answers.Clear();
        Assert.That((answers.Count, answers.MemoryBytes, answers.EarliestExpiry), Is.EqualTo((0, 0L, long.MaxValue)));
    }

    [Test]
    public void ASnapshot_HoldsAllEarlierAnswers_AndNoLaterOnes()
    {
        StoredReplies answers = new();
        Add(answers, 0, 5000);
        Queue<ReadOnlyMemory<byte>> blocks = answers.Blocks();
        Add(answers, 5000, 10_000);
        StoredReplies loaded = new();
        foreach (ReadOnlyMemory<byte> block in blocks)
            Assert.That(loaded.TryLoad(block.ToArray()));
        Assert.That(loaded.Count, Is.EqualTo(5000));
        for (int i = 0; i < 5000; i++)
        {
            Assert.That(TryFind(loaded, $"{i}", 0, out StoredReply answer));
            string text = Encoding.ASCII.GetString(answer.Reply);
            Assert.That((text, answer.Fingerprint, answer.Slot, answer.Version, answer.ExpiresAt),
                Is.EqualTo(($"answer {i}", (ulong)i, i, 3, (long)(i + 1))));
        }

        Add(loaded, 5000, 10_000);
        (Digest one, Digest other) = (default, default);
        answers.AddTo(ref one, 3000);
        loaded.AddTo(ref other, 3000);
        Assert.That(one, Is.EqualTo(other));
    }

    [Test]
    public void AnAnswerLargerThanABlock_IsFoundAmongOthers()
    {
        StoredReplies answers = new();
        answers.Add(Request("large", 0, 0, 2), new byte[StoredReplyBlock.MaxBytes], expiresAt: 9);
        Assert.That(answers.MemoryBytes, Is.LessThan(StoredReplyBlock.MaxBytes + 10_000));
        Add(answers, 0, 1);

        Assert.That(TryFind(answers, "large", 0, out StoredReply found) && TryFind(answers, "0", 0, out _));
        Assert.That(found.Reply.Length, Is.EqualTo(StoredReplyBlock.MaxBytes));
    }

    [TestCase(2, ExpectedResult = 2)]
    [TestCase(9, ExpectedResult = 3)]
    public long AShorterRetention_NeverProlongsABlock(int limit)
    {
        StoredReplies answers = new();
        Add(answers, 0, 3);
        answers.ExpireBy(limit);
        return answers.EarliestExpiry;
    }

    [Test]
    public void ADamagedBlock_IsRefused()
    {
        StoredReplies answers = new();
        Add(answers, 0, 3);
        byte[] block = answers.Blocks().Dequeue().ToArray();
        Assert.That(new StoredReplies().TryLoad(block.AsSpan(..^1)), Is.False);
        Assert.That(new StoredReplies().TryLoad([.. block, 0]), Is.False);
        block[17] = 0x7F; // the length of the first answer
        Assert.That(new StoredReplies().TryLoad(block), Is.False);
    }

    private static void Add(StoredReplies answers, int from, int to)
    {
        for (int i = from; i < to; i++)
            answers.Add(Request($"{i}", i, i, 3), Bytes($"answer {i}"), i + 1);
    }

    private static OnceRequest Request(string token, int sum, int slot, int version) =>
        new(Bytes(token), (ulong)sum, slot, version);

    private static bool TryFind(StoredReplies answers, string token, int now, out StoredReply answer) =>
        answers.TryFind(Bytes(token), SipHash.Hash(Bytes(token)), now, out answer);

    private static byte[] Bytes(string text) => Encoding.ASCII.GetBytes(text.ToString(CultureInfo.InvariantCulture));
}
