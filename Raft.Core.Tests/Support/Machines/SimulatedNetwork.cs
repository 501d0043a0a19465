using System.Net;
using System.Net.Sockets;

namespace Raft.Core.Tests.Harness.Machines;

/// <summary>The connections between nodes and from clients, and their faults. Nodes are named by their ids.</summary>
internal sealed class SimulatedNetwork
{
    private static readonly TimeSpan UpkeepInterval = TimeSpan.FromMilliseconds(250);

    private readonly SimulatedWorld _world;
    private readonly Dictionary<int, Listener> _listeners = [];
    private readonly HashSet<(int From, int To)> _cuts = [];
    private readonly Dictionary<(int From, int To), TimeSpan> _delays = [];
    private readonly Dictionary<(int From, int To), int> _rates = [];
    private readonly Dictionary<(int From, int To), int> _losses = [];
    private readonly Dictionary<int, int> _machineRates = [];
    private readonly List<SimulatedSocket> _sockets = [];
    private int _port;

    public SimulatedNetwork(SimulatedWorld world)
    {
        _world = world;
        Upkeep();
    }

    public IEnumerable<(int From, int To)> FaultyLinks => _cuts.Concat(_delays.Keys).Concat(_rates.Keys)
        .Concat(_losses.Keys).Concat(_machineRates.Keys.SelectMany(LinksOf)).Concat(
        _sockets.Where(one => one.IsHeld || one.HasBacklog).Select(one => (one.NodeId, one.Peer.NodeId)));

    /// <summary>Nothing passes in this direction until <see cref="Heal"/>; as in TCP, it waits.</summary>
    public void Cut(int from, int to) => _cuts.Add((from, to));

    /// <summary>Ends one cut.</summary>
    public void Join(int from, int to)
    {
        _cuts.Remove((from, to));
        foreach (SimulatedSocket socket in _sockets.Where(one => (one.NodeId, one.Peer.NodeId) == (from, to)))
            _world.Scheduler.After(Latency(from, to), null, socket.Arrive);
    }

    /// <summary>Cuts the given nodes off from all others, in both directions. Their clients still reach them.</summary>
    public void Partition(params int[] side)
    {
        foreach (int inside in side)
        {
            foreach (SimulatedMachine outside in _world.Machines.Where(node => !side.Contains(node.Id)))
            {
                Cut(inside, outside.Id);
                Cut(outside.Id, inside);
            }
        }
    }

    /// <summary>Cuts a node off, and resets its connections to the others.</summary>
    public void Isolate(int node)
    {
        Partition(node);
        foreach (SimulatedMachine other in _world.Machines)
            Reset(node, other.Id);
    }

    /// <summary>Adds to the latency in one direction until <see cref="Heal"/>.</summary>
    public void Delay(int from, int to, TimeSpan delay) => _delays[(from, to)] = delay;

    /// <summary>Limits the bandwidth of each connection in one direction until <see cref="Heal"/>.</summary>
    public void Throttle(int from, int to, int bytesPerSecond) => _rates[(from, to)] = bytesPerSecond;

    /// <summary>
    /// Limits the bandwidth that a machine's connections to other machines share, in each direction, until
    /// <see cref="Heal"/>.
    /// </summary>
    public void Narrow(int machine, int bytesPerSecond) => _machineRates[machine] = bytesPerSecond;

    /// <summary>Loses a share of the segments in one direction until <see cref="Heal"/>. TCP repeats them.</summary>
    public void Lose(int from, int to, int percent) => _losses[(from, to)] = percent;

    /// <summary>The bytes per second at which a socket can send now; 0 if there is no limit.</summary>
    public int RateOf(SimulatedSocket sender)
    {
        (int from, int to) = (sender.NodeId, sender.Peer.NodeId);
        if (from > 0 && to > 0 && _machineRates.TryGetValue(from, out int outgoing))
            return ShareOf(outgoing, other => other.NodeId == from);

        if (from > 0 && to > 0 && _machineRates.TryGetValue(to, out int incoming))
            return ShareOf(incoming, other => other.Peer.NodeId == to);

        return _rates.Count > 0 ? _rates.GetValueOrDefault((from, to)) : 0;

        int ShareOf(int rate, Predicate<SimulatedSocket> competes) =>
            rate / (1 + _sockets.Count(other => other != sender && other.HasBacklog && competes(other)));
    }

    /// <summary>
    /// How long the next segment waits for its retransmissions. The first comes after a fifth of the election timeout,
    /// which by default is Linux's 200 ms, and each further one takes twice as long.
    /// </summary>
    public TimeSpan RetransmissionDelay(int from, int to)
    {
        const int mostLosses = 5;
        int percent = _losses.Count > 0 ? _losses.GetValueOrDefault((from, to)) : 0;
        int losses = 0;
        while (percent > 0 && losses < mostLosses && _world.Random.Next(100) < percent)
            losses++;

        return _world.Settings.ElectionTimeout / 5 * ((1 << losses) - 1);
    }

    /// <summary>
    /// Holds back what a node sends on its present connections to another, until <see cref="Heal"/>. It then arrives,
    /// even if the sender was killed meanwhile. New connections are not affected.
    /// </summary>
    public void Hold(int from, int to) => Between(from, to).ForEach(socket => socket.IsHeld = true);

    /// <summary>Flips a bit on each open connection from one node to another, once it has sent so much more.</summary>
    public void Damage(int from, int to, int after) =>
        Between(from, to).ForEach(socket => socket.DamagedOffset = socket.BytesSent + after);

    /// <summary>Resets the connections between two nodes.</summary>
    public void Reset(int from, int to) => Between(from, to).ForEach(socket => socket.Reset(Latency(from, to)));

    /// <summary>Resets only the newest connection that one node has opened to another.</summary>
    public void ResetNewest(int from, int to) =>
        Between(from, to).Last(socket => socket.Peer.Local is IPEndPoint { Port: SimulatedMachine.Port })
            .Reset(Latency(from, to));

    public bool HasBacklog() => _sockets.Exists(static socket => socket.HasBacklog);

    /// <summary>Ends all cuts, delays, limits, losses and holds.</summary>
    public void Heal()
    {
        _cuts.Clear();
        _delays.Clear();
        _rates.Clear();
        _losses.Clear();
        _machineRates.Clear();
        foreach (SimulatedSocket socket in _sockets)
        {
            socket.IsHeld = false;
            _world.Scheduler.After(Latency(socket.NodeId, socket.Peer.NodeId), null, socket.Arrive);
        }
    }

    /// <summary>Bytes that one node has sent to another on the connections that are open.</summary>
    public long BytesSent(int from, int to) => Between(from, to).Sum(socket => socket.BytesSent);

    public bool IsCut(int from, int to) => _cuts.Count > 0 && _cuts.Contains((from, to));

    public TimeSpan Latency(int from, int to) => _world.RandomTime(_world.Settings.NetworkLatency)
        + (from > 0 && to > 0 ? _world.Settings.LinkDelay : TimeSpan.Zero)
        + (_delays.Count > 0 ? _delays.GetValueOrDefault((from, to)) : TimeSpan.Zero);

    public IDisposable Listen(SimulatedProcess process, Action<Transport> accept) =>
        _listeners[process.Machine.Id] = new Listener(process, accept);

    /// <summary>Connects at once; null if nobody listens.</summary>
    public SimulatedSocket? TryConnect(SimulatedProcess? from, int to)
    {
        if (_listeners.GetValueOrDefault(to) is not { IsOpen: true } listener)
            return null;

        SimulatedSocket socket = SimulatedSocket.Connect(_world, from, 10_000 + (_port++ % 50_000), listener.Process);
        _sockets.AddRange(socket, socket.Peer);
        _world.Scheduler.After(
            TimeSpan.Zero, listener.Process, () => listener.Accept(socket.Peer), SimulatedProcess.SocketThread);
        return socket;
    }

    public Task<Transport> ConnectAsync(
        SimulatedProcess from, string host, TimeSpan timeout, CancellationToken cancellation)
    {
        TaskCompletionSource<Transport> connected = new();
        int self = from.Machine.Id;
        int to = _world.AllMachines.LastOrDefault(node => node.Host == host)?.Id ?? -1;
        TimeSpan deadline = _world.Now + timeout;
        _world.Scheduler.After(Latency(self, to) + Latency(to, self), from, Attempt);
        return connected.Task;

        void Attempt()
        {
            if (cancellation.IsCancellationRequested)
                connected.SetCanceled(cancellation);
            else if (_world.Now >= deadline)
                connected.SetException(new IOException("no answer in time"));
            else if (IsCut(self, to) || IsCut(to, self))
                _world.Scheduler.After(TimeSpan.FromMilliseconds(50), from, Attempt);
            else if (TryConnect(from, to) is { } socket)
                connected.SetResult(socket);
            else
                connected.SetException(new SocketException((int)SocketError.ConnectionRefused));
        }
    }

    /// <summary>
    /// A process has ended. The kernel closes its sockets, unless the whole machine has lost its power.
    /// </summary>
    public void OnProcessEnded(SimulatedProcess process, bool hasPower)
    {
        foreach (SimulatedSocket socket in _sockets.Where(socket => socket.Process == process))
        {
            if (hasPower)
                socket.CloseByKernel();
            else
                socket.Reset(_world.RandomTime(3 * _world.Settings.ElectionTimeout));
        }
    }

    private IEnumerable<(int, int)> LinksOf(int machine) => _world.Machines.Select(other => (machine, other.Id));

    private List<SimulatedSocket> Between(int from, int to) =>
        _sockets.FindAll(socket => socket.NodeId == from && socket.Peer.NodeId == to && !socket.IsClosed);

    private void Upkeep()
    {
        _sockets.RemoveAll(socket => socket.IsClosed && socket.Peer.IsClosed);
        _sockets.ForEach(socket => socket.CheckSilence());
        _world.Scheduler.After(UpkeepInterval, null, Upkeep);
    }

    private sealed class Listener(SimulatedProcess process, Action<Transport> accept) : IDisposable
    {
        private bool _isClosed;

        public SimulatedProcess Process => process;

        public Action<Transport> Accept => accept;

        public bool IsOpen => !_isClosed && process.IsAlive;

        public void Dispose() => _isClosed = true;
    }
}
