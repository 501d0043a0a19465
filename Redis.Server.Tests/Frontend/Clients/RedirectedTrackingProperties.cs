using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Clients;

/// <summary>
/// A client caches what it reads, and another connection gets the invalidations (CLIENT TRACKING … REDIRECT).
/// Whatever happens between the nodes, a PONG there proves that its cache has every write acknowledged before the PING.
/// </summary>
[Category(ScheduleProperty.Category)]
public sealed class RedirectedTrackingProperties
{
    private static readonly Gen<int> Nodes = Gen.Choose(1, 3);

    private static readonly Gen<Step> Steps =
        from verb in Gen.Frequency(
            (12, Gen.Elements("get", "get", "write", "write", "ping", "run")),
            (3, Gen.Elements("delay", "cut", "reset", "freeze", "pause", "campaign", "restart", "snapshot")),
            (2, Gen.Constant("heal")))
        from node in Nodes
        from number in Gen.Choose(0, 600)
        select new Step(verb, node, number);

    private static readonly Gen<Case> Cases =
        from seed in ScheduleProperty.Seeds
        from reader in Nodes
        from target in Nodes
        from mode in Gen.Elements("", "BCAST")
        from steps in Steps.ArrayOf(120)
        select new Case(seed, reader, target, mode, steps);

    [Test]
    public void APong_ProvesThatTheCacheIsCurrent() => Check(5);

    [Test]
    [Category("Long")]
    public void TheSame_InMoreCases() => Check(TestScale.Of(20));

    [TestCase(3, "reset 2 197; write 1 13; get 2 169; ping 3 484; run 3 10")] // no leader is known
    [TestCase(2, "get 1 0; run 1 9; delay 1 400; write 1 0; run 1 9; ping 1 0; run 1 600")]
    [TestCase(2, "get 1 1; run 1 9; cut 2 1; write 1 0; write 3 1; run 1 9; ping 1 0; run 1 1200")] // it is not heard
    public void APong_OvertakesNoInvalidation(int reader, string steps)
    {
        using Run run = new(new Case(341590205, reader, Target: 2, "BCAST", [.. steps.Split("; ").Select(Parse)]));

        Assert.That(run.Execute, Throws.Nothing);

        static Step Parse(string step) => step.Split(' ') is [var verb, var node, var number]
            ? new Step(verb, int.Parse(node, provider: null), int.Parse(number, provider: null))
            : throw new FormatException(step);
    }

    private static void Check(int count)
    {
        int compared = 0;
        Prop.ForAll(
            Arb.From(Cases, one => ScheduleProperty.Shorten(one.Steps).Select(steps => one with { Steps = steps })),
            input =>
            {
                using Run run = new(input);
                compared += run.Execute();
            })
            .Check(TestDefaults.Properties.WithMaxTest(count).WithQuietOnSuccess(true));

        Assert.That(compared, Is.Positive, "cached values that a PONG has vouched for");
    }

    private sealed record Step(string Verb, int Node, int Number)
    {
        public override string ToString() => $"{Verb} {Node} {Number}";
    }

    private sealed record Case(int Seed, int Reader, int Target, string Mode, Step[] Steps)
    {
        public override string ToString() =>
            $"seed {Seed}, n{Reader} to n{Target} {Mode}: {string.Join("; ", Steps.AsEnumerable())}";
    }

    /// <summary>The values are counters, so a higher one is newer.</summary>
    private sealed class Run(Case input) : IDisposable
    {
        private const int Keys = 3;

        private readonly SimulatedCluster _cluster = SimulatedCluster.Start(new ClusterSettings
        {
            Seed = input.Seed,
            ElectionTimeout = TimeSpan.FromMilliseconds(200),
            Options = "--raft.connection-timeout 600 --raft.proxy-response-timeout 1000 --raft.reconnect-interval 30",
        });

        private readonly long[] _acknowledged = new long[Keys];
        private readonly Dictionary<int, long> _cache = [];

        // A reply is cached only if no invalidation has overtaken it on the other connection.
        private readonly int[] _invalidations = new int[Keys];
        private readonly Queue<(int Key, int Invalidations)> _gets = [];
        private readonly Queue<long[]> _pings = [];
        private SimulatedClient? _reader;
        private SimulatedClient? _target;
        private int _compared;

        private bool IsConnected => _reader is { IsClosed: false } && _target is { IsClosed: false };

        /// <summary>Returns how many cached values were compared.</summary>
        public int Execute()
        {
            foreach (Step step in input.Steps.Prepend(new Step("heal", 1, 0)))
            {
                Execute(step, _cluster[step.Node]);
                _cluster.RunFor(step.Verb == "run" ? step.Number : step.Number % 4);
            }

            return _compared;
        }

        public void Dispose() => _cluster.Dispose();

        private void Execute(Step step, SimulatedNode node)
        {
            (int key, int other) = (step.Number % Keys, ((node.Id + (step.Number % 2)) % 3) + 1);
            Action? execute = step.Verb switch
            {
                "get" when IsConnected => () => Get(key),
                "ping" when IsConnected => Ping,
                "write" => () => Write(node, key),
                "delay" => () => _cluster.Network.Delay(node.Id, other, TimeSpan.FromMilliseconds(step.Number / 4)),
                "cut" => () => _cluster.Network.Cut(node.Id, other),
                "reset" => () => _cluster.Network.Reset(node.Id, other),
                "freeze" => () => node.Pause(),
                "pause" => () => node.Connect().Send($"CLIENT PAUSE {step.Number} ALL"),
                "campaign" => () => node.Connect().Send("RAFT.TIMEOUT_NOW"),
                "restart" => () => node.Restart(),
                "snapshot" when node.IsLoaded =>
                    () => node.Post(() => _ = node.Server.Host.Snapshots.TakeAsync(keepsTail: false)),
                "heal" => Heal,
                _ => null,
            };
            execute?.Invoke();
        }

        private void Get(int key)
        {
            _gets.Enqueue((key, _invalidations[key]));
            _reader!.Send($"GET {key}");
        }

        private void Ping()
        {
            _pings.Enqueue([.. _acknowledged]);
            _target!.Send("PING");
        }

        private void Write(SimulatedNode node, int key)
        {
            SimulatedClient writer = node.Connect();
            writer.Received = reply =>
            {
                _acknowledged[key] = Math.Max(_acknowledged[key], reply.Kind == ':' ? ValueOf(reply) : 0);
                writer.Dispose();
            };
            writer.Send($"INCR {key}");
        }

        /// <summary>A client that has lost either connection begins anew.</summary>
        private void Heal()
        {
            _cluster.Network.Heal();
            foreach (SimulatedNode node in _cluster.Nodes)
                node.Pause(false);

            if (IsConnected)
                return;

            foreach (SimulatedClient old in new[] { _reader, _target }.OfType<SimulatedClient>())
            {
                old.Received = static _ => { };
                old.Dispose();
            }

            _cluster.RunFor(2000);
            _cache.Clear();
            _gets.Clear();
            _pings.Clear();
            (_reader, _target) = (_cluster[input.Reader].Connect(), _cluster[input.Target].Connect());
            _target.Call("HELLO 3");
            string id = _target.Call("CLIENT ID");
            Assert.That(_reader.Call($"CLIENT TRACKING ON REDIRECT {id} {input.Mode}"), Is.EqualTo("OK"));
            (_reader.Received, _target.Received) = (OnValue, OnPushOrPong);
        }

        private static long ValueOf(Reply reply) => reply.IsNull ? 0 : long.Parse(reply.AsString, provider: null);

        private void OnValue(Reply reply)
        {
            (int key, int invalidations) = _gets.Dequeue();
            if (reply.Kind != '-' && invalidations == _invalidations[key])
                _cache[key] = ValueOf(reply);
        }

        private void OnPushOrPong(Reply reply)
        {
            if (reply is { Kind: '>', Elements: [_, var keys] })
            {
                IEnumerable<int> named = keys.Elements.Select(one => (int)ValueOf(one));
                foreach (int key in keys.IsNull ? Enumerable.Range(0, Keys) : named)
                {
                    _cache.Remove(key);
                    _invalidations[key]++;
                }
            }
            else if (_pings.Dequeue() is var acknowledged && reply.Kind == '+' && IsConnected)
            {
                _compared += _cache.Count;
                foreach ((int key, long value) in _cache.Where(cached => cached.Value < acknowledged[cached.Key]))
                {
                    _cluster.Scheduler.Fail(new SimulationException(
                        "stale cache", $"key {key} is cached as {value}, after {acknowledged[key]} was acknowledged"));
                }
            }
        }
    }
}
