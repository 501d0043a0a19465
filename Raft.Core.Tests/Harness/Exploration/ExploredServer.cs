using System.Collections;
using System.Collections.Concurrent;
using System.Reflection;

namespace Raft.Core.Tests.Harness;

/// <summary>Something that happens to one server. Inputs are compared by reference.</summary>
internal sealed class ServerInput(int node, string name, Action<ExploredServer> run)
{
    public int Node => node;

    public bool IsRead { get; private init; }

    /// <summary>A proposal that a follower has forwarded, and may commit first.</summary>
    public static ServerInput Write(int node, int from) => new(node, $"write of n{from}", host =>
    {
        host.Server.Propose(default, out _);
        host.Server.AnnounceSync(from);
    });

    /// <summary>A node's only read.</summary>
    public static ServerInput Read(int node) => new(node, "read", host => host.Server.RequestRead(1)) { IsRead = true };

    public static ServerInput Campaign(int node) => new(node, "campaign", host => host.Server.Campaign());

    public static ServerInput PowerCut(int node) => new(node, "power cut", host => host.Restart());

    public static ServerInput Transfer(int node, int to) =>
        new(node, $"transfer to n{to}", host => host.Server.TransferLeadership(to));

    public static ServerInput Remove(int node, int member) =>
        new(node, $"remove n{member}", host => host.Server.RemoveMember(member, out _));

    public static ServerInput Pipeline(int node, int to) =>
        new(node, $"pipeline to n{to}", host => host.Server.SetPipelineDepth(to, 2));

    public void Run(ExploredServer host)
    {
        run(host);
        host.Server.EntriesApplied(host.Server.State.Delivered);
        host.Server.Replicate();
    }

    public override string ToString() => $"n{node}: {name}";
}

/// <summary>One of three voters, with a host that has no clock and no randomness.</summary>
internal sealed class ExploredServer : IRaftCallbacks
{
    private static readonly ConcurrentDictionary<Type, FieldInfo[]> Fields = new();

    private static readonly byte[] Members = Enumerable.Range(1, 3)
        .Aggregate(ClusterConfiguration.Empty, (all, id) => all.With(new Member(id, true, "", id))).Encode();

    private static readonly Random NoRandom = new ConstantRandom();

    private readonly MemoryLog _log = new();
    private readonly int _id;
    private RaftRestart _disk;

    public ExploredServer(int id)
    {
        (_id, _disk) = (id, new RaftRestart(id, 1, 0, null));
        _log.Append(new LogEntry(new EntryId(1, 1), EntryType.Configuration, 0, Members));
        Server = Start();
    }

    public RaftServer Server { get; private set; }

    public List<Envelope> Sent { get; } = [];

    /// <summary>The last entry that a released read sees.</summary>
    public long? ReadAt { get; set; }

    /// <summary>Hashes every private field, so that a new one cannot be forgotten. Skips reasons and options.</summary>
    public static ulong Fingerprint(object root)
    {
        Dictionary<object, int> seen = new(ReferenceEqualityComparer.Instance);
        ulong hash = 0;
        Visit(root);
        return hash;

        void Add(long number) => hash = SimulationRandom.Mix(hash + (ulong)number + 0x9E3779B97F4A7C15);

        void Visit(object? value)
        {
            switch (value)
            {
                case null or string or IRaftCallbacks or RaftOptions or Random or TimeSpan[]:
                    Add(-1);
                    break;
                case IConvertible number:
                    Add(number is ulong bits ? (long)bits : number.ToInt64(null));
                    break;
                case not ValueType when !seen.TryAdd(value, seen.Count):
                    Add(seen[value]);
                    break;
                case ClusterConfiguration members:
                    Visit(members.Encode());
                    break;
                case byte[] bytes:
                    Array.ForEach(bytes, each => Add(each));
                    break;
                case long[] numbers:
                    Array.ForEach(numbers, Add);
                    break;
                case MemoryLog log:
                    Visit(log.Slice(1, int.MaxValue, long.MaxValue).ToArray());
                    break;
                case IEnumerable items:
                    foreach (object? item in items)
                        Visit(item);

                    Add(-2);
                    break;
                default:
                    foreach (FieldInfo field in Fields.GetOrAdd(value.GetType(), FieldsOf))
                        Visit(field.GetValue(value));

                    break;
            }
        }
    }

    /// <summary>The terms of the entries up to an index, one digit each. They identify these entries.</summary>
    public string TermsThrough(long index) =>
        string.Concat(Enumerable.Range(1, (int)index).Select(i => _log.TermAt(i)));

    public void SyncOneEntry()
    {
        long next = Server.Cursors.Synced + 1;
        Server.LogSynced(new EntryId(_log.TermAt(next), next));
    }

    /// <summary>Loses the entries that are not synced.</summary>
    public void Restart()
    {
        if (Server.Cursors.Synced < _log.Last.Index)
            _log.TruncateFrom(Server.Cursors.Synced + 1);

        Server = Start();
    }

    public void PersistTermAndVote(long term, int votedFor) => _disk = _disk with { Term = term, VotedFor = votedFor };

    public void Send(int to, in VoteRequest message) => Sent.Add(new VoteRequestEnvelope(_id, to, message));

    public void Send(int to, in VoteReply message) => Sent.Add(new VoteReplyEnvelope(_id, to, message));

    public void Send(int to, in AppendRequest message) =>
        Sent.Add(new AppendRequestEnvelope(_id, to, message with { Entries = message.Entries.ToArray() }));

    public void Send(int to, in AppendReply message) => Sent.Add(new AppendReplyEnvelope(_id, to, message));

    public void Send(int to, in SnapshotRequest message) => throw NoSnapshots();

    public void Send(int to, in SnapshotReply message) => throw NoSnapshots();

    public void Send(int to, in TimeoutNow message) => Sent.Add(new TimeoutNowEnvelope(_id, to, message));

    public void Send(int to, in ReadIndexRequest message) => Sent.Add(new ReadIndexRequestEnvelope(_id, to, message));

    public void Send(int to, in ReadIndexReply message) => Sent.Add(new ReadIndexReplyEnvelope(_id, to, message));

    public void Apply(in LogEntry entry)
    {
    }

    public void ReadReady(long readId) => ReadAt = Server.State.Delivered;

    public void ReadsFailed()
    {
    }

    public void StateChanged(in RaftChange change)
    {
    }

    public void ConfigurationChanged(ClusterConfiguration configuration)
    {
    }

    public ReadOnlyMemory<byte> ReadSnapshot(SnapshotId snapshot, long offset, int maxBytes) => throw NoSnapshots();

    public void StoreSnapshotChunk(SnapshotId snapshot, long offset, ReadOnlyMemory<byte> chunk) => throw NoSnapshots();

    public void InstallSnapshot(RaftSnapshot snapshot) => throw NoSnapshots();

    private static InvalidOperationException NoSnapshots() => new("The log is never compacted.");

    private static FieldInfo[] FieldsOf(Type type) =>
        type.GetFields(BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic);

    private RaftServer Start() => new(_id, new RaftOptions(), _log, this, NoRandom, _disk);

    private sealed class ConstantRandom : Random
    {
        public override long NextInt64(long maxValue) => 0;
    }
}
