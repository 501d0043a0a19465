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
        Queue<FrozenReplies> blocks = answers.Blocks();
        Add(answers, 5000, 10_000);
        StoredReplies loaded = new();
        foreach (FrozenReplies block in blocks)
            Assert.That(loaded.TryLoad(block.Read().Span));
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
        byte[] block = answers.Blocks().Dequeue().Read().ToArray();
        Assert.That(new StoredReplies().TryLoad(block.AsSpan(..^1)), Is.False);
        Assert.That(new StoredReplies().TryLoad([.. block, 0]), Is.False);
        block[17] = 0x7F; // the length of the first answer
        Assert.That(new StoredReplies().TryLoad(block), Is.False);
    }

    /// <summary>One node restarts from snapshots that are written late, so its blocks differ.</summary>
    [Test]
    public void Releases_LeaveTheSameAnswersAndCount_WhateverTheBlocks([Values(2, 20)] int keptOneIn)
    {
        const int retention = 5000;
        StoredReplies steady = new(), restarting = new();
        Random random = new(keptOneIn);
        Dictionary<string, (int Length, long Until)> expected = [];
        List<Action<StoredReplies>> log = [];
        Queue<FrozenReplies> snapshot = steady.Blocks();
        for (int step = 0; step < 12_000; step++)
        {
            int now = step, length = random.Next(2000) == 0 ? 600_000 : random.Next(1, 2000);
            string token = $"{step % 7000}", old = $"{Math.Max(step - random.Next(1, 100), 0) % 7000}";
            string[] released = (step % 100) switch
            {
                0 => [.. Enumerable.Range(step - 300, 100).Where(i => i % keptOneIn != 0).Select(i => $"{i % 7000}")],
                < 10 => [old],
                _ => [],
            };
            expected[token] = (length, now + retention);
            Array.ForEach(released, one => expected.Remove(one));
            log.Add(answers =>
            {
                answers.StopCountingExpired(now);
                answers.Add(Request(token, now, 0, 2), new byte[length], now + retention);
                Array.ForEach(released, one => answers.Release(Bytes(one), now));
                answers.Compact();
                answers.ExpireDue(now);
            });
            log[^1](steady);
            log[^1](restarting);
            if (step % 1500 == 0)
            {
                restarting.Clear();
                Assert.That(snapshot.All(block => restarting.TryLoad(block.Read().Span)));
                log.ForEach(apply => apply(restarting));
                log.Clear();
                snapshot = steady.Blocks();
            }

            string other = $"{random.Next(7000)}";
            int wanted = expected.GetValueOrDefault(other) is var known && known.Until > now ? known.Length : -1;
            foreach (StoredReplies answers in (StoredReplies[])[steady, restarting])
            {
                int found = TryFind(answers, other, now, out StoredReply answer) ? answer.Reply.Length : -1;
                if (found != wanted || answers.CountedBytes != steady.CountedBytes)
                    Assert.Fail($"step {step}: {found} bytes for {wanted}, and {answers.CountedBytes} counted");
            }
        }

        Assert.That(steady.CountedBytes, Is.EqualTo(expected.Where(one => one.Value.Until / 1000 * 1000 > 11_999)
            .Sum(one => StoredReplies.CountedSizeOf(one.Key.Length, one.Value.Length))));
    }

    [TestCase(5000, 20_000)]
    [TestCase(5, 120_000)]
    public void AFewAnswersThatAreNeverReleased_HoldOnlyTheirOwnMemory(int length, int count)
    {
        const int batch = 200, keptOneIn = 97;
        StoredReplies answers = new();
        byte[] reply = new byte[length];
        long mostWaste = 0;
        for (int first = 0; first < count; first += batch)
        {
            for (int i = first; i < first + batch; i++)
                answers.Add(Request($"{i}", i, 0, 2), reply, expiresAt: 600_000);
            foreach (int i in Enumerable.Range(first, batch).Where(i => i % keptOneIn != 0))
                answers.Release(Bytes($"{i}"), now: 0);

            answers.Compact();
            mostWaste = Math.Max(mostWaste, answers.MemoryBytes - answers.CountedBytes);
        }

        int[] kept = [.. Enumerable.Range(0, count).Where(i => TryFind(answers, $"{i}", 0, out _))];
        Assert.That(kept, Is.EqualTo(Enumerable.Range(0, count).Where(i => i % keptOneIn == 0)));
        Assert.That(answers.Count, Is.EqualTo(kept.Length));
        Assert.That(mostWaste, Is.LessThan(3 << 20));
        Assert.That(answers.Blocks(), Has.Count.LessThan(100));

        Array.ForEach(kept, i => answers.Release(Bytes($"{i}"), now: 0));
        Assert.That((answers.Count, answers.CountedBytes, answers.MemoryBytes), Is.EqualTo((0, 0L, 0L)));
    }

    [TestCase(1000)]
    [TestCase(1499)]
    [TestCase(1500)]
    public void AReleaseInTheLastSecond_SubtractsNothingTwice(int now)
    {
        StoredReplies answers = new();
        answers.Add(Request("t", 0, 0, 2), "+OK\r\n"u8, expiresAt: 9000);
        answers.ExpireBy(1500);
        answers.StopCountingExpired(now);

        answers.Release("t"u8, now);

        Assert.That((answers.CountedBytes, TryFind(answers, "t", now, out _)), Is.EqualTo((0L, false)));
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
