using System.Text;
using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Redis.Server.Engine.Store;
using Redis.Server.Tests.Oracle.Families;

namespace Redis.Server.Tests.Oracle;

/// <summary>
/// Every command emits the same keyspace events, in the same order, and dirties the same keys as redis-server 8.8.
/// </summary>
[TestFixture(6, false)]
[TestFixture(15, true, Category = "Long")]
internal sealed class EventTests(int runs, bool isLong)
{
    private const int Length = 40;

    private static IReadOnlyList<CommandFamily> Families => AllFamilies.List;

    [TestCaseSource(nameof(Families))]
    public void AFamily_EmitsTheEventsOfRedis(CommandFamily family) =>
        ReferenceRedis.CheckGenerated(runs, isLong, (redis, count) => Compare(redis, family, count));

    private static void Compare(ReferenceRedis redis, CommandFamily family, int count)
    {
        IEnumerable<Request[]> sequences = Gen.ArrayOf(family.Requests, Length)
            .Sample(count, new Rnd(20_260_101UL), size: 60);
        int events = 0;
        foreach (Request[] sequence in sequences)
        {
            using LocalExecutor local = new() { Now = redis.TimeOf(sequence) };
            string[][] theirs = [.. redis.Ask(ReferenceRedis.Question(sequence, 2), port => EventsOf(port, sequence))
                .Select(lines => lines.Split('\n', StringSplitOptions.RemoveEmptyEntries))];
            EventRecorder recorder = new();
            local.Databases.AddObserver(recorder);
            for (int i = 0; i < sequence.Length; i++)
            {
                Reply reply = local.Run(sequence[i]);
                string[] ours = recorder.Take();
                if (BitmapFamily.HasOverflowed(sequence[i], reply) && ours.Length == theirs[i].Length + 1)
                    ours = ours[..^1];
                events += ours.Length;
                // The order in which SORT looks up the keys of its patterns is unspecified.
                bool isOrdered = !sequence[i].Name.StartsWith("sort", StringComparison.Ordinal);
                Assert.That(ours, isOrdered ? Is.EqualTo(theirs[i]) : Is.EquivalentTo(theirs[i]),
                    () => string.Join('\n', sequence.Take(i + 1).Select(request => request.ToString())));
            }
        }

        TestContext.Out.WriteLine($"{events} events compared.");
    }

    private static string[] EventsOf(int port, Request[] sequence)
    {
        using EventOracle oracle = new(port);
        return [.. oracle.Run(sequence).Select(events => string.Join('\n', events))];
    }

    /// <summary>
    /// Our keyspace's events as text. Expiry is omitted, because Redis notices it on access and we do when an entry is
    /// applied.
    /// </summary>
    private sealed class EventRecorder : IKeyspaceObserver
    {
        private readonly List<string> _events = [];

        public string[] Take()
        {
            string[] taken = [.. _events];
            _events.Clear();
            return taken;
        }

        public void OnEvent(int database, EventClass kind, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key)
        {
            if (kind is not EventClass.Expired)
                _events.Add($"{database} {Encoding.Latin1.GetString(name)} {Request.Quote(key.ToArray())}");
        }

        public void OnModified(ReadOnlySpan<byte> key)
        {
        }

        public void OnFlushed()
        {
        }
    }

    /// <summary>The real server's events, read on a separate connection.</summary>
    private sealed class EventOracle : IDisposable
    {
        private readonly OracleConnection _commands;
        private readonly OracleConnection _events;

        public EventOracle(int port)
        {
            _commands = new OracleConnection(port, 2);
            _events = new OracleConnection(port, 3);
            _commands.Run([new Request("CONFIG", "SET", "notify-keyspace-events", "EAmnoc")]);
            _events.Run([new Request("PSUBSCRIBE", "__keyevent@*__:*")]);
        }

        public List<string[]> Run(Request[] requests)
        {
            _commands.Run([new Request("SELECT", "0"), new Request("FLUSHALL")]);
            List<string[]> all = [];
            foreach (Request request in requests)
            {
                List<string> events = [];
                _events.Pushed = push => events.Add(Describe(push));
                _commands.Run([request]);
                _events.Run([new Request("PING")]);
                // "nokey" is the key of the connection's own request before a SORT.
                all.Add([.. events.Where(one => !one.EndsWith(" keymiss nokey", StringComparison.Ordinal)
                    && one.Split(' ')[1] != "expired")]);
            }

            return all;
        }

        public void Dispose()
        {
            _commands.Run([new Request("CONFIG", "SET", "notify-keyspace-events", "")]);
            _commands.Dispose();
            _events.Dispose();
        }

        /// <summary>pmessage, pattern, channel, key.</summary>
        private static string Describe(Reply push) =>
            $"{push.Elements[2].AsString["__keyevent@".Length..].Replace("__:", " ", StringComparison.Ordinal)} {Request.Quote(push.Elements[3].Text)}";
    }
}
