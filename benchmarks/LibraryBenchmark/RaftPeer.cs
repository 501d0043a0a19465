using System.Text.Json;
using Raft.Core;
using Raft.Storage;

namespace Benchmarks.LibraryBenchmark;

/// <summary>RaftNode with its defaults, and entries as bytes unless it is given a typed state machine.</summary>
internal sealed class RaftPeer(bool usesLeases, TypedCounter? typed = null) : IPeer, IStateMachine<long>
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
        }, (IStateMachine<long>?)typed ?? this);
    }

    public ValueTask<bool> IsLeaderAsync() =>
        new(_node.IsLeader && _node.Members.Count(member => member.IsVoter) == 3);

    public ValueTask ProposeAsync(byte[] payload) =>
        new(typed?.ProposeAsync(new TypedCounter.Add("bytes", payload)) ?? _node.ProposeAsync(payload));

    public ValueTask ReadAsync() => new(typed?.ReadAsync(static sums => (long)sums.Count) ?? _node.ReadAsync(_read));

    public long Apply(in LogEntry entry) => _bytes += entry.Payload.Length;

    public void Save(Stream snapshot) => snapshot.Write(BitConverter.GetBytes(_bytes));

    public void Restore(Stream snapshot) => _bytes = new BinaryReader(snapshot).ReadInt64();
}

/// <summary>Counts bytes by key. Its commands are records.</summary>
internal sealed class TypedCounter()
    : RaftStateMachine<Dictionary<string, long>, TypedCounter.Add, long>([], JsonSerializerOptions.Default)
{
    protected override long Apply(Add command) =>
        State[command.Key] = State.GetValueOrDefault(command.Key) + command.Payload.Length;

    internal sealed record Add(string Key, byte[] Payload);
}
