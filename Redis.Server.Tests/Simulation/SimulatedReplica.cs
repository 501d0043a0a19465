using System.Globalization;
using System.Text;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.RedisReplication;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// A Redis that follows the cluster with PSYNC. The steps are <c>replica NODE resume</c> and <c>replica NODE anew</c>.
/// </summary>
/// <remarks>
/// The rules: each byte is the oracle's at that offset, and comes from an entry that was committed when it arrived. A
/// full sync gives the state of an entry, and that entry's offset. <see cref="EffectReplica"/> checks the commands.
/// </remarks>
internal sealed class SimulatedReplica
{
    private readonly SimulatedCluster _cluster;
    private readonly RunHistory _history;
    private readonly Operators _operators;
    private readonly Queue<(long Committed, string Id, long Offset, byte[] Bytes)> _received = [];
    private readonly List<(long Index, string Id, long Offset)> _fullSyncs = [];

    // The oracle's streams by their ids, as far as it has replayed the log.
    private readonly Dictionary<string, (long Start, List<byte> Bytes, BacklogReader Reader)> _expected = [];
    private readonly byte[] _buffer = new byte[4096];
    private SimulatedSocket? _socket;

    // What the master has announced. Commands that only this replica gets lead up to the offset of the file.
    private (string Id, long Offset) _position = ("?", -2);
    private (string Id, long Offset) _file = ("", 0);

    public SimulatedReplica(SimulatedCluster cluster, RunHistory history, Operators operators)
    {
        (_cluster, _history, _operators) = (cluster, history, operators);
        history.StateRules.Add(Check);
    }

    public void Connect(SimulatedNode node, bool forgetsData)
    {
        Disconnect();
        _position = forgetsData ? ("?", -2) : _position;
        if ((_socket = _cluster.Network.TryConnect(null, node.Id)) is not { } socket)
            return;

        string[] lines = [.. _operators.Logins, "REPLCONF capa psync2", $"PSYNC {_position.Id} {_position.Offset + 1}"];
        _ = socket.SendAsync(lines.SelectMany(line => RespClient.Request(line.Split(' '))).ToArray()).AsTask();
        _cluster.Scheduler.After(TimeSpan.Zero, null, () => _ = FollowAsync(socket, repliesBefore: lines.Length - 1));
    }

    /// <summary>Returns whether it has all of the leader's stream, and otherwise connects if necessary.</summary>
    public bool TryCatchUp()
    {
        if (_cluster.CurrentLeader is not { } leader)
            return false;

        Backlog backlog = ReplicaFeed.Of(leader.Server.Context).Backlog;
        if (_socket is not { IsClosed: false })
            Connect(leader, forgetsData: false);

        return (backlog.ReplicationId, backlog.End) == (_file.Id, _position.Offset);
    }

    public void Disconnect() => _socket?.Close();

    private static long Number(string word) => long.Parse(word, CultureInfo.InvariantCulture);

    private async Task FollowAsync(SimulatedSocket socket, int repliesBefore)
    {
        List<byte> input = [];
        try
        {
            while (repliesBefore-- > 0)
                await ReadLineAsync().ConfigureAwait(false);

            string[] reply = (await ReadLineAsync().ConfigureAwait(false)).Split(' ');
            _cluster.Trace($"the replica gets {string.Join(' ', reply)}");
            if (reply is ["+FULLRESYNC", string id, string offset])
            {
                int length = (int)Number((await ReadLineAsync().ConfigureAwait(false))[1..]);
                while (input.Count < length)
                    await ReceiveAsync().ConfigureAwait(false);

                OnFile(socket.Peer.NodeId, [.. input[..length]]);
                input.RemoveRange(0, length);
                _position = (id, Number(offset));
            }
            else if (reply is ["+CONTINUE", string continued] && _position.Offset >= _file.Offset)
            {
                _position.Id = continued;
            }
            else if (reply[0][0] != '-')
            {
                throw new SimulationException("redis replica", $"it gets {reply[0]} at {_position} after {_file}");
            }

            while (reply[0][0] != '-')
            {
                int own = (int)Math.Clamp(_file.Offset - _position.Offset, 0, input.Count);
                if (own < input.Count)
                    _received.Enqueue((_history.Log.Count, _file.Id, _position.Offset + own, [.. input[own..]]));

                _position.Offset += input.Count;
                input.Clear();
                await ReceiveAsync().ConfigureAwait(false);
            }
        }
        catch (IOException)
        {
            // The link has ended. The next step may resume.
        }
        catch (Exception exception)
        {
            _cluster.Scheduler.Fail(exception);
        }

        socket.Close();

        async Task ReceiveAsync()
        {
            byte[] buffer = new byte[4096];
            int count = await socket.ReceiveAsync(buffer).ConfigureAwait(false);
            input.AddRange(count > 0 && socket == _socket ? buffer.AsSpan(0, count) : throw new EndOfStreamException());
        }

        // Empty lines keep the link alive.
        async Task<string> ReadLineAsync()
        {
            while (true)
            {
                while (!input.Contains((byte)'\n'))
                    await ReceiveAsync().ConfigureAwait(false);

                int end = input.IndexOf((byte)'\n');
                string line = Encoding.Latin1.GetString([.. input[..end]]).TrimEnd();
                input.RemoveRange(0, end + 1);
                if (line.Length > 0)
                    return line;
            }
        }
    }

    private void OnFile(int node, byte[] file)
    {
        using MemoryStream stream = new(file);
        RdbReader reader = new(stream, new DataOptions());
        reader.ReadPreamble();
        (_file.Id, _file.Offset, _) = ReplicaFeed.Find(reader.Extras)!.Value;
        _fullSyncs.Add((SnapshotFields.Read(reader.Extras)!.Last.Index, _file.Id, _file.Offset));
        _history.Snapshots.Add((node, file));
    }

    private void Check(OracleEngine oracle)
    {
        Backlog backlog = ReplicaFeed.Of(oracle.Context).Backlog;
        if (backlog.ReplicationId is { Length: > 0 } id)
        {
            if (!_expected.TryGetValue(id, out (long Start, List<byte> Bytes, BacklogReader Reader) stream))
                _expected[id] = stream = (backlog.First, [], backlog.Open(id, backlog.First)!);

            while (backlog.TryRead(stream.Reader, _buffer, out int count) && count > 0)
                stream.Bytes.AddRange(_buffer.AsSpan(0, count));
        }

        if (_fullSyncs.Exists(one =>
            one.Index == oracle.Last.Index && (one.Id, one.Offset) != (backlog.ReplicationId, backlog.End)))
        {
            throw new SimulationException("redis replica", $"the file of entry {oracle.Last} has another offset");
        }

        while (_received.TryPeek(out (long Committed, string Id, long Offset, byte[] Bytes) next)
            && next.Committed <= oracle.Last.Index)
        {
            (long start, List<byte>? bytes, _) = _expected.GetValueOrDefault(_received.Dequeue().Id);
            byte[] expected = [.. bytes?.Skip((int)(next.Offset - start)).Take(next.Bytes.Length) ?? []];
            if (!expected.AsSpan().SequenceEqual(next.Bytes))
            {
                throw new SimulationException("redis replica", $"by entry {oracle.Last} it has got "
                    + $"{Request.Quote(next.Bytes)} at offset {next.Offset}, and not {Request.Quote(expected)}");
            }
        }
    }
}
