using System.Globalization;
using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Engine.Types.Streams;

/// <summary>
/// Stream behaviour that follows later Redis versions rather than the reference redis-server 7.0, and its use of
/// cluster time.
/// </summary>
internal sealed class StreamReplyTests
{
    private const long Start = 1_700_000_000_000;
    private const string NoGroup = "-NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option\r\n";

    [TestCase("XREAD STREAMS s +", "[[$s, [[$3-1, [$n, $3]]]]]", TestName = "+ stands for the last entry")]
    [TestCase("XREAD COUNT 5 STREAMS s nokey + +", "[[$s, [[$3-1, [$n, $3]]]]]",
        TestName = "also beside a key that is not there")]
    [TestCase("XREAD STREAMS s 0 0",
        "-ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified.")]
    [TestCase("XREAD BLOCK 9223372036854775807 STREAMS s 0", "-ERR timeout is out of range")]
    [TestCase("XSETID gone 2-0", "-ERR The ID specified in XSETID is smaller than current max_deleted_entry_id",
        TestName = "No id comes again")]
    [TestCase("XADD full 5-* f v", "-ERR The ID specified in XADD is equal or smaller than the target stream top item")]
    [TestCase("XREADGROUP GROUP g new STREAMS s >", "(nil)")]
    [TestCase("XGROUP CREATECONSUMER s g read", ":0", TestName = "A consumer that got nothing is there")]
    [TestCase("XINFO CONSUMERS s g", "[[$name, $read, $pending, :3, $idle, :0, $inactive, :0]]")]
    public void Replies(string line, string reply)
    {
        using LocalExecutor local = Prepare();
        Assert.That(ReplyText.Of(local.Run(line.Split(' '))), Is.EqualTo(reply));
    }

    [Test]
    public void Progress_IsKnownAgainOnceNothingDeletedIsAhead()
    {
        using LocalExecutor local = Prepare();
        local.Run("XGROUP", "CREATE", "s", "late", "0");
        Assert.That(Progress(local), Is.EqualTo("$entries-read, (nil), $lag, :3"));
        local.Run("XDEL", "s", "2-1");
        Assert.That(Progress(local), Is.EqualTo("$entries-read, (nil), $lag, (nil)"), "1-1 or 2-1 may have been read");
        local.Run("XTRIM", "s", "MAXLEN", "1");
        Assert.That(Progress(local), Is.EqualTo("$entries-read, (nil), $lag, :1"));
        local.Run("XREADGROUP", "GROUP", "late", "c", "STREAMS", "s", ">");
        Assert.That(Progress(local), Is.EqualTo("$entries-read, :3, $lag, :0"));

        static string Progress(LocalExecutor local)
        {
            string groups = ReplyText.Of(local.Run("XINFO", "GROUPS", "s"));
            return groups[groups.LastIndexOf("$entries-read", StringComparison.Ordinal)..^2];
        }
    }

    /// <summary>A new leader's clock may lag. Entry timestamps never go back, and ids follow them.</summary>
    [Test]
    public void AnIdFromTheClock_IsTheTimeOfTheEntry()
    {
        using LocalExecutor local = new() { Now = Start };
        Assert.That(local.Run("XADD", "s", "*", "f", "v").AsString, Is.EqualTo($"{Start}-0"));
        Assert.That(local.Run("XADD", "s", "*", "f", "v").AsString, Is.EqualTo($"{Start}-1"));
        local.Now = Start + 1;
        Assert.That(local.Run("XADD", "s", "*", "f", "v").AsString, Is.EqualTo($"{Start + 1}-0"));
    }

    [Test]
    public void IdleTimes_AdvanceWithoutNewEntries()
    {
        using LocalExecutor local = Prepare();
        local.Now += 5000; // by the leader's clock, as reads know it
        Reply pending = local.Run("XPENDING", "s", "g", "IDLE", "5000", "-", "+", "1");
        Assert.That(ReplyText.Of(pending), Is.EqualTo("[[$1-1, $read, :5000, :1]]"));
    }

    [TestCase("DEL s", NoGroup)]
    [TestCase("RENAME s t", NoGroup)]
    [TestCase("FLUSHALL", NoGroup)]
    [TestCase("FLUSHDB", NoGroup)]
    [TestCase("MOVE s 1", NoGroup)]
    [TestCase("SWAPDB 1 0", NoGroup)]
    [TestCase("XGROUP DESTROY s g", NoGroup)]
    [TestCase("RENAME other s", NoGroup)]
    [TestCase("SET s x", "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n")]
    [TestCase("PEXPIREAT s 1", NoGroup)]
    public void ABlockedConsumer_IsWoken_WhenItsGroupIsDeleted(string line, string reply)
    {
        using LocalExecutor local = Prepare();
        using Received received = new();
        local.Waiting.Replies = received;
        local.RunRaw(new Request("XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "s", ">"));
        local.RunRaw(new Request("XREAD", "BLOCK", "0", "STREAMS", "s", "$"));
        local.RunRaw(new Request(line.Split(' ')));
        Assert.That(received.Replies, Is.EqualTo(new[] { reply }));
        Assert.That(local.Databases.Blocked.Count, Is.EqualTo(1), "who only reads waits for another stream");
    }

    [Test]
    public void ABlockedConsumer_IsWoken_WhenItsKeyExpires()
    {
        using LocalExecutor local = Prepare();
        using Received received = new();
        local.Waiting.Replies = received;
        local.RunRaw(new Request("XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "s", ">"));
        local.RunRaw(new Request("PEXPIRE", "s", "100"));
        local.Tick(Start + 100);
        Assert.That(received.Replies, Is.Empty);
        local.Tick(Start + 101);
        Assert.That(received.Replies, Is.EqualTo(new[] { NoGroup }));
    }

    /// <summary>
    /// The position of the last delivered entry is cached. Deleting, trimming and adding must not leave it stale.
    /// </summary>
    [TestCase(100)]
    [TestCase(300, TestName = "Also where a node's own part grows")]
    public void AGroup_ResumesAfterItsLastDeliveredEntry(int nodeEntries)
    {
        using LocalExecutor local = new() { Now = Start };
        local.Options = new DataOptions { StreamNodeMaxEntries = nodeEntries };
        local.Run("XGROUP", "CREATE", "s", "g", "0", "MKSTREAM");
        Random random = new(5);
        int next = 1, last = 0;
        for (int step = 0; step < 2000; step++)
        {
            for (int added = random.Next(5); added > 0; added--)
                local.Run("XADD", "s", $"{next++}-1", random.Next(3) == 0 ? "other" : "field", "value");
            if (random.Next(4) == 0)
                local.Run("XDEL", "s", $"{random.Next(Math.Max(last - 2, 1), next)}-1");
            if (random.Next(50) == 0)
                local.Run("XTRIM", "s", "MAXLEN", $"{random.Next(300)}");
            if (random.Next(50) == 0)
                local.Run("XGROUP", "SETID", "s", "g", $"{last = random.Next(next)}-1");
            string expected = ReplyText.Of(local.Run("XRANGE", "s", $"({last}-1", "+", "COUNT", "2"));
            Reply read = local.Run("XREADGROUP", "GROUP", "g", "c", "COUNT", "2", "STREAMS", "s", ">");
            Assert.That(read.IsNull ? "[]" : ReplyText.Of(read.Elements[0].Elements[1]), Is.EqualTo(expected));
            if (read.IsNull)
                continue;
            string id = read.Elements[0].Elements[1].Elements[^1].Elements[0].AsString;
            last = int.Parse(id.Split('-')[0], CultureInfo.InvariantCulture);
        }
    }

    [Test]
    public void AddingAndDeletingInOneTransaction_WakesNobody()
    {
        using LocalExecutor local = Prepare();
        using Received received = new();
        local.Waiting.Replies = received;
        local.RunRaw(new Request("XREAD", "BLOCK", "0", "STREAMS", "s", "$"));
        local.RunRaw(new Request("XADD", "s", "MAXLEN", "0", "4-1", "f", "v"));
        Assert.That(received.Replies, Is.Empty);
        local.RunRaw(new Request("XADD", "s", "4-2", "f", "v"));
        Assert.That(received.Replies, Has.Count.EqualTo(1));
    }

    /// <summary>
    /// Creates a stream with three pending entries, a second stream, one whose last entry is deleted, and one whose
    /// millisecond has no sequence numbers left.
    /// </summary>
    private static LocalExecutor Prepare()
    {
        LocalExecutor local = new() { Now = Start };
        foreach (string line in new[]
        {
            "XADD s 1-1 n 1", "XADD s 2-1 n 2", "XADD s 3-1 n 3",
            "XGROUP CREATE s g 0", "XREADGROUP GROUP g read STREAMS s >", "XADD other 1-0 f v",
            "XADD gone 1-1 f v", "XADD gone 3-1 f v", "XDEL gone 3-1", "XADD full 5-18446744073709551615 f v",
        })
        {
            local.Run(line.Split(' '));
        }

        return local;
    }

    private sealed class Received : IWaiterReplies, IDisposable
    {
        private readonly RespWriter _writer = new();

        public List<string> Replies { get; } = [];

        public RespWriter Begin(EntryPosition waiter)
        {
            _writer.Clear();
            return _writer;
        }

        public void End(EntryPosition waiter) => Replies.Add(Encoding.Latin1.GetString(_writer.Written));

        public void Dispose() => _writer.Dispose();
    }
}
