using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Frontend.Requests;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>
/// No client makes the others wait. Each test counts the round trips between nodes, which must grow neither with the
/// number of connections nor, except as the manual says, with the length of a pipeline.
/// </summary>
internal sealed class NeighbourProperties
{
    private const int Few = 3;
    private const int Many = 30;

    // A bystander's own round trip, and the three of a neighbour that finds nobody queued. It submits a read that needs
    // an entry (two) together with a subscription (one), and keeps its place until both are answered.
    private const int MaxRounds = 4;
    private const string Subscribe = "SUBSCRIBE c%";
    private const string Unsubscribe = "UNSUBSCRIBE c%";
    private const string Reading = "\"return redis.call('pfcount', KEYS[1])\"";
    private const string Library = "FUNCTION LOAD REPLACE \"#!lua name=l\\n"
        + "redis.register_function{function_name='peek', flags={'no-writes'}, callback=function() return 1 end}\"";

    private static readonly TimeSpan RoundTrip = TimeSpan.FromMilliseconds(40);

    // A % stands for a number that is new each time. Prepare makes the keys p%, e% and h%.
    private static readonly Part[] Parts =
    [
        new("GET k%"),
        new("SET k% v"),
        new("SET k% v; GET k%"),
        new("PUBLISH c% m"),
        new("RAFT.ONCE t% INCR n%"),
        new("SELECT 1; INCR n%; SELECT 0"),
        new("PING"),
        new("NOSUCH"),
        new("INFO replication; TIME; PUBSUB NUMSUB c%"),
        new("PFCOUNT p%"),
        new("PFCOUNT p%; GET p%"),
        new("MULTI; PFCOUNT p%; EXEC"),
        new($"EVAL_RO {Reading} 1 p%"),
        new("MULTI; EVAL_RO \"return %\" 0; EXEC"),
        new("GET e%"),
        new("HGET h% f"),
        new("MULTI; TIME; GET e%; EXEC"),
        new("PFCOUNT p%; EXISTS e%"),
        new("MULTI; INCR n%; EXEC"),
        new("EVAL \"return redis.call('incr', KEYS[1])\" 1 n%"),
        new("SET k% v; FCALL peek 0"),
        new("SET k% v; WAIT 1 0"),
        new("SET k% v; WAITAOF 0 1 0"),
        new("MULTI; INCR n%; WAIT 2 0; EXEC"),
        new("FLUSHALL; GET k%"), // the user may not
        new("SET k% v; WAIT 2 0", "`WAIT`"),
        new("SET k% v; WAITAOF 1 0 0", "`WAITAOF 1`"),
        new("WATCH w%; GET w%; MULTI; INCR w%; EXEC", "`WATCH`"),
        new("RPUSH q% x; BLPOP q% 0", "a blocking command"),
        new("XREAD BLOCK 1 STREAMS s% $", "a blocking command"),
        new(Subscribe, "a subscription"),
        new(Unsubscribe, "a subscription"),
        new("PSUBSCRIBE c%:*; PUNSUBSCRIBE", "a subscription"),
        new("SSUBSCRIBE c%; GET k%; SUNSUBSCRIBE", "a subscription"),
        new("MULTI; UNSUBSCRIBE; EXEC", "a transaction with"),
        new("MULTI; CLIENT TRACKING on; GET k%; EXEC", "a transaction with"),
        new("MULTI; SELECT 0; INCR n%; EXEC", "a transaction with"),
        new("CLIENT TRACKING on; GET k%; CLIENT TRACKING off", "`CLIENT TRACKING`"),
        new("HELLO 3 AUTH app secret", "`HELLO`"),
        new("RESET; AUTH app secret", "`RESET`"),
        new("GET k%; READWRITE", "`READWRITE`"),
        new("GET k%; CLIENT INFO", "`CLIENT INFO`"),
        new("ACL SETUSER other on", "a command for operators"),
    ];

    /// <summary>The first column of the manual's table of requests that hold up a connection.</summary>
    private static string Listed => field ??=
        string.Join('\n', File.ReadLines(SourceTree.PathOf("docs", "clients.md"))
            .SkipWhile(line => line != "## Shared connections").Skip(1)
            .TakeWhile(line => !line.StartsWith('#'))
            .Where(line => line.StartsWith('|')).Select(row => row.Split('|')[1]));

    [FsCheck.NUnit.Property(MaxTest = 5)]
    public Property AnyPipeline_CostsOthersAFixedNumberOfRounds() => CheckNeighbours();

    [FsCheck.NUnit.Property(MaxTest = 100)]
    [Category("Long")]
    public Property FurtherPipelines_CostOthersAFixedNumberOfRounds() => CheckNeighbours();

    [FsCheck.NUnit.Property(MaxTest = 10)]
    public Property AnyPipeline_TakesAFixedNumberOfRounds() => Prop.ForAll(
        PipelinesOf(Parts.Where(part => part.ListedAs is null)), Gen.Choose(1, 2).ToArbitrary(), (parts, node) =>
        {
            using Trial trial = new(node);
            trial.CheckLength(string.Join("; ", parts));
        });

    [Test]
    [LongInGate]
    public void EachRequestAroundASubscription_CostsOthersAFixedNumberOfRounds(
        [Range(1, 2)] int node, [Values] bool isNew)
    {
        using Trial trial = new(node);
        using IDisposable all = Assert.EnterMultipleScope();
        foreach (Part part in Parts)
        {
            trial.CheckNeighbours(part.Requests, isNew);
            trial.CheckNeighbours($"{part.Requests}; {Subscribe}", isNew);
            trial.CheckNeighbours($"{Subscribe}; {part.Requests}; {Unsubscribe}", isNew);
        }
    }

    [Test]
    public void EachRequest_SharesItsRounds_OrIsInTheManual([Range(1, 2)] int node)
    {
        using Trial trial = new(node);
        using IDisposable all = Assert.EnterMultipleScope();
        foreach (Part part in Parts)
        {
            if (part.ListedAs is null)
                trial.CheckLength(part.Requests);
            else
                Assert.That(Listed, Does.Contain(part.ListedAs));
        }
    }

    [Test]
    public void EachLocalCommandThatHoldsUpItsConnection_IsInTheManual()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        IEnumerable<string> unlisted = cluster[1].Server.Context.Table.Commands
            .SelectMany(command => command.Subcommands.Count > 0 ? command.Subcommands : [command])
            .OfType<LocalCommand>()
            .Where(command => command is { AllowsPipelining: false, Subscription: null })
            .Where(command => !command.Has(CommandFlags.Admin)) // "a command for operators"
            .Where(command => !IsListed(command) && !IsListed(command.Container))
            .Select(command => command.FullName);

        Assert.That(string.Join(", ", unlisted), Is.EqualTo("quit")); // no request follows it

        static bool IsListed(Command? command) => command is not null
            && Listed.Contains($"`{command.FullName.Replace('|', ' ')}`", StringComparison.OrdinalIgnoreCase);
    }

    /// <summary>Each subscription needs a log entry of its own here, because writes lie between them.</summary>
    [TestCase(2, Subscribe, true, 3)]
    [TestCase(1, "GET e%; SSUBSCRIBE c%; GET k%; SUNSUBSCRIBE", false, MaxRounds)]
    public void HundredsOfSubscribers_CostOthersAFixedNumberOfRounds(int node, string requests, bool isNew, int limit)
    {
        using Trial trial = new(node);

        Assert.That(trial.CountBeside(300, requests, isNew).Bystander, Is.LessThanOrEqualTo(limit));
    }

    /// <summary>A follower of five nodes needs two round trips where the leader needs one.</summary>
    [TestCase(1, 2)]
    [TestCase(2, 4)]
    public void WithFiveNodes_TheRoundsAreFixedToo(int node, int limit)
    {
        using Trial trial = new(node, nodes: 5);

        Assert.That(trial.CountBeside(Many, $"SET k% v; {Subscribe}; PING; {Unsubscribe}", isNew: true).Bystander,
            Is.LessThanOrEqualTo(limit));
        Assert.That(trial.CountOwn(10, "SET k% v; WAIT 2 0"), Is.LessThanOrEqualTo(limit));
    }

    /// <summary>All connections resume at once after a pause, and each login then needs a barrier.</summary>
    [Test]
    public void AfterAPause_HandshakesShareTheirRounds([Range(1, 2)] int node)
    {
        using Trial trial = new(node);
        const string requests = $"CLIENT TRACKING on; {Subscribe}; SET k% v";

        Assert.That(trial.CountBeside(Many, requests, isNew: true, "CLIENT PAUSE 40 ALL").Bystander,
            Is.LessThanOrEqualTo(3));
    }

    private static Property CheckNeighbours() => Prop.ForAll(
        PipelinesOf(Parts), Gen.Choose(1, 2).ToArbitrary(), Gen.Elements(false, true).ToArbitrary(),
        (parts, node, isNew) =>
        {
            using Trial trial = new(node);
            trial.CheckNeighbours(string.Join("; ", parts), isNew);
        });

    /// <summary>One to five parts. A failing pipeline shrinks by losing one.</summary>
    private static Arbitrary<string[]> PipelinesOf(IEnumerable<Part> parts) => Arb.From(
        Gen.Choose(1, 5).SelectMany(length => Gen.Elements(parts.Select(part => part.Requests)).ArrayOf(length)),
        pipeline => Enumerable.Range(0, pipeline.Length > 1 ? pipeline.Length : 0)
            .Select(dropped => pipeline.Where((_, index) => index != dropped).ToArray()));

    /// <param name="Requests">What a caller sends.</param>
    /// <param name="ListedAs">How the manual's table names it; null if it holds up no later request.</param>
    private sealed record Part(string Requests, string? ListedAs = null);

    /// <summary>A cluster with slow links, and the clients of one of its nodes.</summary>
    private sealed class Trial : IDisposable
    {
        private const string Login = "HELLO 3 AUTH app secret";

        // The time between the arrivals of two connections' requests.
        private static readonly TimeSpan Gap = TimeSpan.FromMicroseconds(50);

        private readonly SimulatedCluster _cluster;
        private readonly SimulatedNode _node;
        private readonly SimulatedClient _operator;
        private int _lastNumber;

        public Trial(int node, int nodes = 3)
        {
            _cluster = SimulatedCluster.Start(new ClusterSettings
            {
                Nodes = nodes,
                LinkDelay = RoundTrip / 2,
                NetworkLatency = TimeSpan.FromMicroseconds(10),
                SyncLatency = TimeSpan.FromMicroseconds(50),
                ThreadLatency = TimeSpan.FromMicroseconds(10),
            });
            _node = _cluster[node];
            _operator = _node.Connect();
            _operator.Pipeline("ACL SETUSER app on >secret ~* &* +@all -flushall", Library, $"SCRIPT LOAD {Reading}");
            _cluster.RunFor(1000); // the nodes learn that their links are slow
        }

        public void CheckNeighbours(string requests, bool isNew)
        {
            (int Bystander, int Neighbour) few = CountBeside(Few, requests, isNew);
            (int Bystander, int Neighbour) many = CountBeside(Many, requests, isNew);

            // A request may just miss a round that others share, which is likelier among many.
            Assert.That(many.Bystander, Is.LessThanOrEqualTo(Math.Min(few.Bystander + 1, MaxRounds)),
                $"beside {requests}");
            Assert.That(many.Neighbour, Is.LessThanOrEqualTo((2 * few.Neighbour) + 1), $"among {requests}");
        }

        public void CheckLength(string requests)
        {
            int repeats = Math.Min(Many, RequestWindow.InitialSize / requests.Split("; ").Length / 2);
            int once = CountOwn(1, requests);

            Assert.That(CountOwn(repeats, requests), Is.LessThanOrEqualTo(once + 1), $"{repeats} times {requests}");
        }

        /// <summary>The rounds of one connection that pipelines the requests several times.</summary>
        public int CountOwn(int repeats, string requests)
        {
            SimulatedClient client = Connect(logsIn: true);
            _cluster.RunFor(2 * RoundTrip);
            string[] lines = [.. Prepare(repeats).SelectMany(number => Lines(requests, number))];
            int? rounds = null;
            Send(client, lines, took => rounds = took);
            _cluster.RunUntil(() => rounds is not null);
            client.Dispose();
            return rounds!.Value;
        }

        /// <summary>
        /// Each neighbour sends the requests, and is followed by a bystander that writes until all neighbours are done.
        /// Returns the most rounds that a bystander's write and a neighbour's pipeline have taken.
        /// </summary>
        public (int Bystander, int Neighbour) CountBeside(
            int count, string requests, bool isNew, string? operatorsRequest = null)
        {
            SimulatedClient[] neighbours = [.. Enumerable.Range(0, count).Select(_ => Connect(logsIn: !isNew))];
            SimulatedClient[] bystanders = [.. neighbours.Select(_ => Connect(logsIn: false))];
            _cluster.RunFor(2 * RoundTrip);
            int[] numbers = Prepare(count);
            if (operatorsRequest is not null)
                _operator.Call(operatorsRequest);

            List<int> pipelines = [], writes = [];
            int writing = count;
            for (int i = 0; i < count; i++)
            {
                Send(neighbours[i], Lines(isNew ? $"{Login}; {requests}" : requests, numbers[i]), pipelines.Add);
                _cluster.RunFor(Gap);
                KeepWriting(bystanders[i]);
                _cluster.RunFor(Gap);
            }

            _cluster.RunUntil(() => writing == 0);
            foreach (SimulatedClient client in neighbours.Concat(bystanders))
                client.Dispose();

            _cluster.RunFor(3 * RoundTrip);
            return (writes.Max(), pipelines.Max());

            void KeepWriting(SimulatedClient bystander) => Send(bystander, ["SET bystander v"], rounds =>
            {
                writes.Add(rounds);
                if (pipelines.Count < count)
                    KeepWriting(bystander);
                else
                    writing--;
            });
        }

        public void Dispose() => _cluster.Dispose();

        private static string[] Lines(string requests, int number) =>
            requests.Replace("%", $"{number}", StringComparison.Ordinal).Split("; ");

        private SimulatedClient Connect(bool logsIn)
        {
            SimulatedClient client = _node.Connect();
            if (logsIn)
                client.Send(Login);

            return client;
        }

        /// <summary>
        /// Returns new numbers, each with a changed HyperLogLog, and with a key and a field that expire one round trip
        /// after those of the previous number.
        /// </summary>
        private int[] Prepare(int count)
        {
            int[] numbers = [.. Enumerable.Range(_lastNumber + 1, count)];
            _lastNumber += count;
            _operator.Pipeline([.. numbers.SelectMany((number, index) =>
            {
                int life = (int)((index + 1.5) * RoundTrip.TotalMilliseconds);
                return Lines($"PFADD p% a; SET e% v PX {life}; HSETEX h% PX {life} FIELDS 1 f v", number);
            })]);
            return numbers;
        }

        /// <summary>Sends requests in one piece, and reports the round trips until their last reply.</summary>
        private void Send(SimulatedClient client, string[] lines, Action<int> done)
        {
            TimeSpan began = _cluster.Now;
            client.Received = reply =>
            {
                // A subscriber that speaks RESP2 gets an error, which names the command.
                string text = SimulatedClient.Format(reply);
                if (text == "finished" || text.Contains("'echo'", StringComparison.Ordinal))
                    done((int)Math.Round((_cluster.Now - began) / RoundTrip));
            };
            client.Send([.. lines, "ECHO finished"]);
        }
    }
}
