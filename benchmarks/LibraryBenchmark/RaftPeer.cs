using Raft.Core;
using Raft.Storage;

namespace Benchmarks.LibraryBenchmark;

/// <summary>RaftNode with its defaults.</summary>
internal sealed class RaftPeer(bool usesLeases) : IPeer, IStateMachine<long>
{
    private RaftNode<long> _node = null!;
    private Func<long> _read = null!;
    private long _bytes;

    public bool Forwards => true;

    public async Task StartAsync(int[] ports, int self, string directory)
    {
        string[] all = [.. ports.Select(port => $"127.0.0.1:{port}")];
        RaftNodeOptions options = new() { Directory = directory, Address = all[self], Members = all };
        TimeSpan election = TimeSpan.FromMilliseconds(IPeer.ElectionMilliseconds);
        _read = () => _bytes;
        _node = await RaftNode.StartAsync(options with
        {
            Raft = options.Raft with
            {
                ElectionTimeout = election,
                HeartbeatInterval = election / 5,
                LeaseReads = usesLeases,
                LeaseMargin = election / 4,
            },
        }, this);
    }

    public ValueTask<bool> IsLeaderAsync() =>
        new(_node.IsLeader && _node.Members.Count(member => member.IsVoter) == 3);

    public ValueTask ProposeAsync(byte[] payload) => new(_node.ProposeAsync(payload));

    public ValueTask ReadAsync() => new(_node.ReadAsync(_read));

    public long Apply(in LogEntry entry) => _bytes += entry.Payload.Length;

    public void Save(Stream snapshot) => snapshot.Write(BitConverter.GetBytes(_bytes));

    public void Restore(Stream snapshot) => _bytes = new BinaryReader(snapshot).ReadInt64();
}
