using System.Runtime.CompilerServices;
using System.Text.Json;
using Raft.Core;
using Raft.Storage;

namespace Benchmarks.LibraryBenchmark;

/// <summary>RaftNode with its defaults, and entries as bytes unless it is given a typed state machine.</summary>
/// <param name="usesLeases">Whether reads use the leader's lease.</param>
/// <param name="typed">The typed state machine.</param>
/// <param name="allocates">Whether to use only the members of release 0.4.0, which allocate payloads and tasks.</param>
internal sealed class RaftPeer(bool usesLeases, TypedCounter? typed = null, bool allocates = false)
    : IPeer, IStateMachine<long>
{
    private RaftNode<long> _node = null!;
    private Func<long>? _read;
    private long _bytes;

    public bool Forwards => true;

    public bool KeepsPayloads => allocates;

    /// <summary>Starts one of three nodes with the election timeout of all libraries.</summary>
    public static Task<RaftNode<long>> StartNodeAsync(
        int[] ports, int self, string directory, IStateMachine<long> machine, bool usesLeases = false)
    {
        string[] all = [.. ports.Select(port => $"127.0.0.1:{port}")];
        RaftNodeOptions options = new() { Directory = directory, Address = all[self], Members = all };
        TimeSpan election = TimeSpan.FromMilliseconds(IPeer.ElectionMilliseconds);
        return RaftNode.StartAsync(options with
        {
            Raft = options.Raft with
            {
                ElectionTimeout = election,
                HeartbeatInterval = election / 5,
                LeaseReads = usesLeases,
                LeaseMargin = election / 4,
            },
        }, machine);
    }

    public static bool LeadsAll(RaftNode<long> node) =>
        node.IsLeader && node.Members.Count(member => member.IsVoter) == 3;

    public async Task StartAsync(int[] ports, int self, string directory) =>
        _node = await StartNodeAsync(ports, self, directory, (IStateMachine<long>?)typed ?? this, usesLeases);

    public ValueTask<bool> IsLeaderAsync() => new(LeadsAll(_node));

    public ValueTask ProposeAsync(byte[] payload) =>
        new(typed?.ProposeAsync(new TypedCounter.Add("bytes", payload)) ?? _node.ProposeAsync(payload));

    public ValueTask ReadAsync() => typed is not null ? new(typed.ReadAsync(static sums => (long)sums.Count))
        : allocates ? new(_node.ReadAsync(_read ??= () => _bytes)) : ReadValueAsync();

    public long Apply(in LogEntry entry) => _bytes += entry.Payload.Length;

    public void Save(Stream snapshot) => snapshot.Write(BitConverter.GetBytes(_bytes));

    public void Restore(Stream snapshot) => _bytes = new BinaryReader(snapshot).ReadInt64();

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReadValueAsync() => await _node.ReadValueAsync(static peer => peer._bytes, this);
}

/// <summary>Counts bytes by key. Its commands are records.</summary>
internal sealed class TypedCounter()
    : RaftStateMachine<Dictionary<string, long>, TypedCounter.Add, long>([], JsonSerializerOptions.Default)
{
    protected override long Apply(Add command) =>
        State[command.Key] = State.GetValueOrDefault(command.Key) + command.Payload.Length;

    internal sealed record Add(string Key, byte[] Payload);
}
