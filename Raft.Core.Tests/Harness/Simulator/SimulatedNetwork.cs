namespace Raft.Core.Tests.Harness;

/// <summary>
/// Carries messages between nodes, and loses, delays, duplicates and reorders some. A cut is one-directional and also
/// drops messages in flight; a clogged link holds them until it is released. Old messages, even from past terms, may be
/// delivered again or very late.
/// </summary>
internal sealed class SimulatedNetwork
{
    /// <summary>How many old messages a link remembers.</summary>
    private const int Remembered = 16;

    private readonly SimulatedCluster _cluster;
    private readonly Dictionary<(int From, int To), SimulationRandom> _links = [];
    private readonly Dictionary<(int From, int To), Past> _pasts = [];
    private readonly HashSet<(int From, int To)> _cuts = [];
    private readonly HashSet<(int From, int To)> _clogs = [];
    private readonly Dictionary<int, int> _rates = [];
    private readonly Dictionary<(int From, int To), long> _freeAt = [];
    private readonly Dictionary<(int From, int To), long> _sent = [];
    private readonly List<Envelope> _stuck = [];
    private readonly List<Envelope> _held = [];

    public SimulatedNetwork(SimulatedCluster cluster) => _cluster = cluster;

    /// <summary>Healed: messages take one millisecond and none is lost or doubled.</summary>
    public bool IsPerfect { get; set; }

    /// <summary>Messages are held until a scenario delivers them.</summary>
    public bool IsManual { get; set; }

    public void Cut(int from, int to) => _cuts.Add((from, to));

    public void Join(int from, int to) => _cuts.Remove((from, to));

    public void Clog(int from, int to) => _clogs.Add((from, to));

    /// <summary>Limits all links of a node to this many bytes per millisecond; 0 for unlimited.</summary>
    public void Limit(int node, int rate) => _rates[node] = rate;

    /// <summary>Bytes that were sent on a link.</summary>
    public long SentOn(int from, int to) => _sent.GetValueOrDefault((from, to));

    /// <summary>The time at which all rate-limited links will have drained.</summary>
    public long EmptyAt => _freeAt.Values.DefaultIfEmpty().Max() / 1000;

    /// <summary>Ends all cuts and rate limits, and delivers the messages of clogged links.</summary>
    public void JoinAll()
    {
        _cuts.Clear();
        _clogs.Clear();
        _rates.Clear();
        foreach (Envelope envelope in _stuck)
            _cluster.After(1, new Delivery(this, envelope));

        _stuck.Clear();
    }

    /// <summary>Delivers the oldest message held on a link; false when there is none.</summary>
    public bool DeliverHeld(int from, int to) => TakeHeld(from, to) is Envelope envelope && Delivered(envelope);

    /// <summary>Loses the oldest message held on a link; false when there is none.</summary>
    public bool LoseHeld(int from, int to) => TakeHeld(from, to) is not null;

    /// <summary>Releases the held messages and stops holding new ones.</summary>
    public void Flow()
    {
        IsManual = false;
        foreach (Envelope envelope in _held)
            _cluster.After(1, new Delivery(this, envelope));

        _held.Clear();
    }

    public void Send(Envelope envelope)
    {
        _cluster.Trace?.Sent(envelope);
        _cluster.Checks.Reads.Sending(envelope);
        Rule.Holds(
            envelope.From != envelope.To && _cluster.Find(envelope.To) is not null,
            $"n{envelope.From} sends to n{envelope.To}: {envelope}");
        if (_cluster.Settings.Echo > 0 && !IsManual && !IsPerfect)
            Echo(envelope);

        if (_cuts.Contains((envelope.From, envelope.To)))
            return;

        if (IsManual)
        {
            _held.Add(envelope);
            return;
        }

        if (IsPerfect)
        {
            _cluster.After(1, new Delivery(this, envelope));
            return;
        }

        SimulationSettings settings = _cluster.Settings;
        SimulationRandom random = Link(envelope.From, envelope.To);
        if (!random.Chance(settings.Drop))
            _cluster.After(Delay(random, settings) + Queue(envelope), new Delivery(this, envelope));

        if (random.Chance(settings.Duplicate))
            _cluster.After(Delay(random, settings), new Delivery(this, envelope));
    }

    /// <summary>The message that this event delivers, or null for other events.</summary>
    public static Envelope? CarriedBy(SimulationEvent happening) => (happening as Delivery)?.Envelope;

    public void Deliver(Envelope envelope)
    {
        if (_cuts.Contains((envelope.From, envelope.To)) || _cluster.Find(envelope.To) is not SimulatedNode node)
            return;

        if (_clogs.Contains((envelope.From, envelope.To)))
        {
            _stuck.Add(envelope);
            return;
        }

        node.Receive(envelope);
    }

    /// <summary>The queueing and transmission delay of a message on a rate-limited link.</summary>
    private long Queue(Envelope envelope)
    {
        (int, int) link = (envelope.From, envelope.To);
        int rate = Math.Min(Rate(envelope.From), Rate(envelope.To));
        if (rate == int.MaxValue)
            return 0;

        int size = envelope.Size;
        _sent[link] = _sent.GetValueOrDefault(link) + size;
        long now = _cluster.Now * 1000;
        long freeAt = Math.Max(now, _freeAt.GetValueOrDefault(link)) + (size * 1000L / rate);
        _freeAt[link] = freeAt;
        return (freeAt - now) / 1000;
    }

    private int Rate(int node) =>
        _rates.GetValueOrDefault(node, _cluster.Settings.Rate) is > 0 and int rate ? rate : int.MaxValue;

    /// <summary>Occasionally replays an old message of the link, whether or not it was delivered before.</summary>
    private void Echo(Envelope envelope)
    {
        SimulationSettings settings = _cluster.Settings;
        if (!_pasts.TryGetValue((envelope.From, envelope.To), out Past? past))
        {
            past = new Past(new SimulationRandom(settings.Seed, 'O', LinkNumber(envelope.From, envelope.To)));
            _pasts.Add((envelope.From, envelope.To), past);
        }

        if (past.Random.Chance(settings.Echo) && past.Any() is Envelope old)
            _cluster.After(Delay(past.Random, settings), new Delivery(this, old));

        past.Remember(envelope);
    }

    private Envelope? TakeHeld(int from, int to)
    {
        Envelope? envelope = _held.Find(e => e.From == from && e.To == to);
        if (envelope is not null)
            _held.Remove(envelope);

        return envelope;
    }

    private bool Delivered(Envelope envelope)
    {
        Deliver(envelope);
        return true;
    }

    private static int Delay(SimulationRandom random, SimulationSettings settings) => random.Chance(settings.SlowChance)
        ? random.Between(settings.MinDelay, settings.SlowDelay)
        : random.Between(settings.MinDelay, settings.MaxDelay);

    private SimulationRandom Link(int from, int to)
    {
        if (!_links.TryGetValue((from, to), out SimulationRandom? random))
        {
            random = new SimulationRandom(_cluster.Settings.Seed, 'N', LinkNumber(from, to));
            _links.Add((from, to), random);
        }

        return random;
    }

    private static long LinkNumber(int from, int to) => ((long)from << 32) | (uint)to;

    /// <summary>A uniform random sample of the messages sent on a link.</summary>
    private sealed class Past(SimulationRandom random)
    {
        private readonly List<Envelope> _sample = [];
        private int _sent;

        public SimulationRandom Random => random;

        public Envelope? Any() => _sample.Count == 0 ? null : _sample[random.Between(0, _sample.Count - 1)];

        public void Remember(Envelope envelope)
        {
            _sent++;
            if (_sample.Count < Remembered)
                _sample.Add(envelope);
            else if (random.Between(1, _sent) is int place && place <= Remembered)
                _sample[place - 1] = envelope;
        }
    }

    private sealed class Delivery(SimulatedNetwork network, Envelope envelope) : SimulationEvent
    {
        public Envelope Envelope => envelope;

        public override void Happen() => network.Deliver(envelope);
    }
}
