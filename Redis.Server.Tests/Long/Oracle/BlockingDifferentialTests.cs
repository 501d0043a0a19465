using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Oracle;

/// <summary>
/// Several clients, some of them blocked: each gets the same replies at the same step as from a real redis-server.
/// After each step, PINGs on a separate connection confirm that redis-server has written all resulting replies.
/// </summary>
[TestFixture]
internal sealed class BlockingDifferentialTests
{
    private const int Clients = 5;

    private static readonly Gen<byte[][]> Key = Words.OneOf("a", "b", "c");
    private static readonly Gen<byte[][]> NoTimeout = Words.Often((20, Words.OneOf("0", "0.0", "1000")),
        (1, Words.OneOf("-1", "x", "nan", "inf", "1e30", "")));
    private static readonly Gen<byte[][]> End = Words.OneOf("LEFT", "RIGHT");

    private static readonly Gen<Request> Requests = Gen.OneOf(
        Words.Command("BLPOP", Words.Some(1, 3, Key), NoTimeout),
        Words.Command("BRPOP", Words.Some(1, 2, Key), NoTimeout),
        Words.Command("BLMOVE", Key, Key, End, End, NoTimeout),
        Words.Command("BRPOPLPUSH", Key, Key, NoTimeout),
        Words.Command("BLMPOP", NoTimeout, Words.Counted(1, 3, Key), End,
            Words.Maybe(Words.Text("COUNT"), Words.Number(1, 3))),
        Words.Command("LPUSH", Key, Words.Some(1, 4, Words.Member)),
        Words.Command("RPUSH", Key, Words.Some(1, 2, Words.Member)),
        Words.Command("BZPOPMIN", Words.Some(1, 2, Key), NoTimeout),
        Words.Command("BZPOPMAX", Words.Some(1, 2, Key), NoTimeout),
        Words.Command("BZMPOP", NoTimeout, Words.Counted(1, 3, Key), Words.OneOf("MIN", "MAX"),
            Words.Maybe(Words.Text("COUNT"), Words.Number(1, 3))),
        Words.Command("ZADD", Key, Words.Some(1, 3, Words.Number(0, 9), Words.Member)),
        Words.Command("RPOPLPUSH", Key, Key),
        Words.Command("RENAME", Key, Key),
        Words.Command("SET", Key, Words.Text("x")),
        Words.Command("DEL", Words.Some(1, 3, Key)));

    [TestCase(50, false)]
    [TestCase(150, true, Category = "Long")]
    public void WaitingClients_AreServedAsByRedis(int runs, bool isLong) =>
        ReferenceRedis.CheckGenerated(runs, isLong, Compare);

    [Test]
    [Category("Long")]
    public void TheOldestGroupVersion_ServesAsRedis70() =>
        Compare(ReferenceRedis.Live(OracleRelease.Redis70), TestScale.Of(50));

    private static void Compare(ReferenceRedis redis, int runs)
    {
        Gen<(int Client, Request Request)[]> scripts = Gen.Choose(1, 30).SelectMany(length =>
            Gen.ArrayOf(Gen.Choose(0, Clients - 1)
                .SelectMany(client => Requests, (client, request) => (client, request)), length));
        Arbitrary<(int Client, Request Request)[]> arbitrary = Arb.From(scripts, Shrink);
        string? difference = null;
        Property property = Prop.ForAll(arbitrary, script =>
        {
            string? found = FindDifference(redis, script);
            difference = found ?? difference;
            return found == null;
        });
        try
        {
            property.Check(Config.QuickThrowOnFailure.WithMaxTest(runs).WithReplay(20_260_103, 1));
        }
        catch (Exception) when (difference != null)
        {
            Assert.Fail(difference);
        }
    }

    private static string? FindDifference(ReferenceRedis redis, (int Client, Request Request)[] script)
    {
        using LocalExecutor local = new(redis.Release);
        if (redis.Release == OracleRelease.Redis70)
            local.Version = GroupVersion.Oldest;
        using LateReplies late = new();
        local.Waiting.Replies = late;
        List<(int Client, Request Request)> sent = [];
        List<string> ours = [];
        foreach ((int client, Request request) in script)
        {
            if (late.IsWaiting(client) || MayTimeOut(request))
                continue;
            sent.Add((client, request));
            ours.Add(string.Join(" | ", late.Run(local, client, request)));
        }

        string[] theirs = redis.Ask(string.Join('\n', script), port => Received(port, sent));
        int same = ours.Zip(theirs).TakeWhile(pair => pair.First == pair.Second).Count();
        return same == ours.Count ? null
            : $"{string.Join('\n', sent.Take(same + 1))}\n ours: {ours[same]}\nredis: {theirs[same]}";
    }

    /// <summary>What all clients of a redis-server receive after each step.</summary>
    private static string[] Received(int port, List<(int Client, Request Request)> steps)
    {
        using OracleConnection control = new(port, 2);
        // A busy server may not have noticed yet that the previous script's blocked clients have disconnected.
        control.Run([new Request("CLIENT", "KILL", "TYPE", "normal"), new Request("FLUSHALL")]);
        OracleConnection[] oracle = [.. Enumerable.Range(0, Clients).Select(_ => new OracleConnection(port, 2))];
        Array.ForEach(oracle, connection => connection.Run([new Request("PING")]));
        List<string> received = [];
        foreach ((int client, Request request) in steps)
        {
            oracle[client].Send(request);
            // Within one event-loop iteration Redis writes in any order; the second PING is answered in a later one.
            control.Run([new Request("PING")]);
            control.Run([new Request("PING")]);
            received.Add(string.Join(" | ", oracle.Select(connection => string.Concat(connection.Poll()))));
        }

        Array.ForEach(oracle, connection => connection.Dispose());
        return [.. received];
    }

    /// <summary>
    /// Extra or missing arguments can produce timeouts that expire during the test. These depend on the clock and are
    /// tested elsewhere.
    /// </summary>
    private static bool MayTimeOut(Request request) => request.Name[0] == 'b'
        && Numbers.TryParseDouble(request.Args[request.Name.EndsWith("mpop", StringComparison.Ordinal) ? 1 : ^1],
            out double seconds)
        && seconds is > 0 and < 100;

    private static IEnumerable<(int Client, Request Request)[]> Shrink((int Client, Request Request)[] script)
    {
        for (int i = 0; i < script.Length; i++)
            yield return [.. script[..i], .. script[(i + 1)..]];
    }

    /// <summary>What our clients receive, as the host would deliver it.</summary>
    private sealed class LateReplies : IWaiterReplies, IDisposable
    {
        private readonly Dictionary<EntryPosition, int> _waiting = [];
        private readonly string[] _received = new string[Clients];
        private readonly RespWriter _writer = new();

        public void Dispose() => _writer.Dispose();

        public bool IsWaiting(int client) => _waiting.ContainsValue(client);

        /// <summary>Runs a client's request and returns what every client receives as a result.</summary>
        public string[] Run(LocalExecutor local, int client, Request request)
        {
            Array.Fill(_received, "");
            // The entry's own reply is available only after it has served other clients.
            local.RunRaw(request);
            if (local.Waiting.IsWaiting)
                _waiting.Add(new EntryPosition(local.LastEntry.Term, local.LastEntry.Index), client);
            else
                _received[client] = Request.Quote(local.Writer.Written.ToArray());
            return [.. _received];
        }

        public RespWriter Begin(EntryPosition waiter)
        {
            _writer.Clear();
            return _writer;
        }

        public void End(EntryPosition waiter)
        {
            _received[_waiting[waiter]] += Request.Quote(_writer.Written.ToArray());
            _waiting.Remove(waiter);
        }
    }
}
