using Raft.Storage.Links;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Harness;

/// <summary>The outgoing connections of one incarnation of a process.</summary>
internal sealed class SimulatedLinks(NodeWorld world, SimulatedProcess self) : INodeNetwork
{
    private readonly Dictionary<int, SimulatedLink> _links = [];
    private bool _hasEnded;

    public int ProtocolOf(int nodeId) => world.Settings.Protocol;

    public IPeerLink? LinkTo(int nodeId) => _links.GetValueOrDefault(nodeId);

    public void UpdateMembers(ClusterConfiguration configuration, int self)
    {
        foreach (Member member in configuration.Members)
        {
            if (member.Id != self && !_hasEnded && !_links.ContainsKey(member.Id))
                _links.Add(member.Id, new SimulatedLink(world, this, self, member.Id));
        }
    }

    public void Flush()
    {
        foreach (SimulatedLink link in _links.Values)
            link.Flush();
    }

    /// <summary>Closes the connections to a node. Frames in flight may be lost.</summary>
    public void Break(int nodeId) => _links.GetValueOrDefault(nodeId)?.Break();

    /// <summary>The process has ended, and its connections with it.</summary>
    public void End()
    {
        _hasEnded = true;
        foreach (SimulatedLink link in _links.Values)
            link.Break();
    }

    /// <summary>Whether frames are still sent. False once the process has crashed, even within a step.</summary>
    public bool IsAlive => !_hasEnded && self.Links == this;

    public void AddInbound(int nodeId, SendQueue back) => throw new NotSupportedException();

    public void RemoveInbound(int nodeId, SendQueue back) => throw new NotSupportedException();

    public bool HasInbound(int nodeId) => false;

    public void SetAnnouncedAddress(int nodeId, string address) => throw new NotSupportedException();

    public void DisconnectRemoved(ClusterConfiguration committed)
    {
        // The simulation removes no members.
    }

    public void Dispose() => End();
}

/// <summary>The link from one process to another.</summary>
internal sealed class SimulatedLink : IPeerLink
{
    // The size from which a frame counts as long in the simulation.
    private const int LongFrame = 2000;

    private readonly NodeWorld _world;
    private readonly SimulatedLinks _owner;
    private readonly int _from;
    private readonly int _to;
    private readonly List<SimulatedLane> _lanes = [];
    private SimulatedConnection? _connection;

    public SimulatedLink(NodeWorld world, SimulatedLinks owner, int from, int to)
    {
        (_world, _owner, _from, _to) = (world, owner, from, to);
        Appends = new LongAppends(OpenLane, LongFrame);
        Dial();
    }

    public IFrameQueue? Queue => _connection;

    public LongAppends Appends { get; }

    public int LargeProposalBytes => LongFrame;

    public IFrameLane OpenLane()
    {
        SimulatedLane lane = new(new SimulatedConnection(_world, _from, _to));
        _lanes.Add(lane);
        return lane;
    }

    public void Flush() => _connection?.Flush();

    public void Break()
    {
        foreach (SimulatedLane lane in _lanes)
            lane.Dispose();

        _lanes.Clear();
        if (_connection is null)
            return;

        _connection.End();
        _connection = null;
        SimulatedProcess other = _world[_to];
        _world.After(_world.Random.Next(20), () => other.Do(member => member.Replica.Disconnected(_from)));
        if (_owner.IsAlive)
            _world.After(_world.Random.Next(20, 200), Dial);
    }

    private void Dial()
    {
        if (!_owner.IsAlive || _connection is not null)
            return;

        if (_world[_to].IsUp && !_world.Network.IsCut(_from, _to) && !_world.Network.IsCut(_to, _from))
            _connection = new SimulatedConnection(_world, _from, _to);
        else
            _world.After(50, Dial);
    }
}

/// <summary>Carries frames in order until it ends.</summary>
internal sealed class SimulatedConnection(NodeWorld world, int from, int to) : IFrameQueue
{
    // A longer frame arrives in two parts.
    private const int ReadBytes = 500;

    private readonly List<byte[]> _unsent = [];
    private readonly int _incarnation = world[to].Incarnation;
    private readonly PeerFrameContext _scratch = new();
    private long _arrival;
    private bool _hasEnded;

    public bool HasEnded => _hasEnded;

    public void Append<TState>(int length, in TState state, SpanWriter<TState> write)
        where TState : allows ref struct
    {
        byte[] frame = new byte[length];
        write(frame, state);
        _unsent.Add(frame);
    }

    public void Append(byte[] frame) => _unsent.Add(frame);

    public void Flush()
    {
        if (_hasEnded || _unsent.Count == 0)
            return;

        byte[][] frames = [.. _unsent];
        _unsent.Clear();
        _arrival = Math.Max(_arrival, world.Now + world.NextLatency());
        world.After(_arrival - world.Now, () => world.Network.Arrive(from, to, () => Receive(frames)));
    }

    /// <summary>Closes the connection and drops the frames in flight.</summary>
    public void End() => _hasEnded = true;

    private void Receive(byte[][] frames)
    {
        SimulatedProcess other = world[to];
        foreach (byte[] frame in frames)
        {
            other.Do(member =>
            {
                if (!_hasEnded && other.Incarnation == _incarnation)
                {
                    // The node reads from a buffer that is reused.
                    byte[] buffer = [.. frame];
                    if (buffer.Length > ReadBytes)
                        member.Receiving(from, buffer.AsMemory(0, ReadBytes));

                    member.Receive(from, buffer, _scratch);
                    Array.Fill(buffer, (byte)0xEE);
                }
            });
        }
    }
}

/// <summary>A connection for long frames.</summary>
internal sealed class SimulatedLane(SimulatedConnection connection) : IFrameLane
{
    public bool HasEnded => connection.HasEnded;

    public void Send(byte[] head, ReadOnlyMemory<byte> payload, byte[] tail)
    {
        connection.Append([.. head, .. payload.Span, .. tail]);
        connection.Flush();
    }

    public void Dispose() => connection.End();
}
