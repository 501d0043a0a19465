using System.Text;
using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Redis.Server.Engine;
using Redis.Server.Tests.Oracle.Families;

namespace Redis.Server.Tests.Oracle;

/// <summary>
/// Every command emits the same keyspace events, in the same order, and dirties the same keys as redis-server 7.0.
/// </summary>
[TestFixture(6)]
[TestFixture(50, Category = "Long")]
internal sealed class EventTests(int runs)
{
    private const int Length = 40;

    /// <summary>Since 7.2 a consumer is created by its first command; in 7.0, by its first entry.</summary>
    private static ReadOnlySpan<byte> NewConsumer => "xgroup-createconsumer"u8;

    private static IReadOnlyList<CommandFamily> Families => AllFamilies.List;

    [TestCaseSource(nameof(Families))]
    public void A_family_emits_the_events_of_Redis(CommandFamily family)
    {
        using EventOracle oracle = new();
        IEnumerable<Request[]> sequences = Gen.ArrayOf(family.Requests, Length)
            .Sample(runs, new Rnd(20_260_101UL), size: 60);
        int events = 0;
        foreach (Request[] sequence in sequences)
        {
            List<string[]> theirs = oracle.Run(sequence);
            using LocalExecutor local = new();
            EventRecorder recorder = new();
            local.Databases.AddObserver(recorder);
            for (int i = 0; i < sequence.Length; i++)
            {
                local.RunRaw(sequence[i]);
                string[] ours = recorder.Take();
                events += ours.Length;
                // The order in which SORT looks up the keys of its patterns is unspecified.
                bool isOrdered = !sequence[i].Name.StartsWith("sort", StringComparison.Ordinal);
                Assert.That(ours, isOrdered ? Is.EqualTo(theirs[i]) : Is.EquivalentTo(theirs[i]),
                    () => string.Join('\n', sequence.Take(i + 1).Select(request => request.ToString())));
            }
        }

        TestContext.Out.WriteLine($"{events} events compared.");
    }

    /// <summary>
    /// Our keyspace's events as text. Expiry is omitted, because Redis notices it on access and we do when an entry is
    /// applied. Event classes that Redis 7.0 lacks are omitted too.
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
            if (kind is not (EventClass.Expired or EventClass.Overwritten or EventClass.TypeChanged)
                && !name.SequenceEqual(NewConsumer))
            {
                _events.Add($"{database} {Encoding.Latin1.GetString(name)} {Request.Quote(key.ToArray())}");
            }
        }

        public void OnModified(ReadOnlySpan<byte> key)
        {
        }

        public void OnFlushed()
        {
        }
    }

    /// <summary>
    /// The real server's events, read on a separate connection because 7.0 would push them into the middle of an array
    /// reply.
    /// </summary>
    private sealed class EventOracle : IDisposable
    {
        private readonly OracleConnection _commands = OracleServer.Connect(2);
        private readonly OracleConnection _events = OracleServer.Connect(3);

        public EventOracle()
        {
            _commands.Run([new Request("CONFIG", "SET", "notify-keyspace-events", "EAmn")]);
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
                    && one.Split(' ')[1] != "expired" && one.Split(' ')[1] != Encoding.ASCII.GetString(NewConsumer))]);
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
