using System.Diagnostics.CodeAnalysis;
using Raft.Core;
using Raft.Storage;
using Raft.Storage.LowLevel;

namespace Embedding;

/// <summary>
/// A counter on the low-level node, in a cluster of one member. One class is the apply loop, receives Raft's decisions
/// and writes the snapshots. A request's waiter is a task source here; a server would use a slot of its connection.
/// </summary>
[Experimental("RAFT001")]
public sealed class ReplicaCounter
    : ApplyLoop<ReplicaCounter.Work>, IReplicaHost<TaskCompletionSource<long>>, ISnapshotFormat
{
    private readonly RaftReplica<TaskCompletionSource<long>> _replica;
    private long _value;

    private ReplicaCounter()
        : base("counter", ApplyThreading.Inline) =>
        _replica = new(new ReplicaOptions { ProposalHeader = new ProposalHeader([0xFF]) }, this, this, this);

    public long EntryTime => _replica.ClusterClock.Now;

    public long MaxLogBytes => 1024 * 1024;

    public AppliedProposals Proposals { get; } = new();

    /// <summary>Adds 7 at every run. Only the first run takes the argument "bootstrap".</summary>
    public static async Task<int> Main(string[] arguments)
    {
        ReplicaCounter counter = new();
        using RaftReplica node = counter._replica;
        ReplicaFiles files = new("node-replica", "counter.log", "counter.snapshot");
        if (!files.IsMember)
            files.SaveIdentity(ReplicaFiles.NewClusterId(), nodeId: 1, isFounding: false);

        node.Open(files);
        node.Start(new RaftOptions());

        // An empty directory may be a lost disk, so only the operator can say that the cluster is new.
        bool isEmpty = node.Read(server => server.Configuration.Members.Count == 0, true);
        if (isEmpty != arguments.Contains("bootstrap"))
        {
            Console.Error.WriteLine(isEmpty ? "For a new counter, pass 'bootstrap'." : "The counter exists already.");
            return 2;
        }

        if (isEmpty)
            node.Step(server => server.Bootstrap("localhost:7001"));

        node.StartClock();
        await counter.AddAsync(5);
        if (await node.Snapshots.TakeAsync(keepsTail: false) is { } failure)
            throw new IOException($"The snapshot failed: {failure}");

        await counter.AddAsync(2);
        Console.WriteLine(await counter.ReadAsync());
        Console.Error.WriteLine("Run it again, without 'bootstrap', to add 7 more.");
        return 0;
    }

    public Task<long> AddAsync(long amount) =>
        Request(waiter => _replica.TryPropose(BitConverter.GetBytes(amount), waiter));

    public Task<long> ReadAsync() => Request(waiter => _replica.TryRead(waiter));

    // Raft's decisions arrive under its lock, so they only queue work.
    public void OnCommitted(in LogEntry entry, ProposalId id, in TaskCompletionSource<long> waiter) =>
        Enqueue(new Work(entry, id, waiter, null));

    public void OnReadConfirmed(in TaskCompletionSource<long> reader) => Enqueue(new Work(null, default, reader, null));

    public void OnRefused(in TaskCompletionSource<long> waiter, ProposalRefusal reason) =>
        waiter.SetException(new IOException($"Nothing was done: {reason}"));

    public void OnLost(in TaskCompletionSource<long> waiter, ProposalFate fate) =>
        waiter.SetException(new IOException($"The outcome is {fate}"));

    public void Fail(Exception exception) => Environment.FailFast("The replica cannot continue.", exception);

    public override void Enqueue(Action action) => Enqueue(new Work(null, default, null, action));

    public SnapshotCapture Capture(EntryId last, long time, ClusterConfiguration members)
    {
        MemoryStream content = new();
        BinaryWriter writer = new(content);
        foreach (long number in (long[])[last.Term, last.Index, time, _value])
            writer.Write(number);

        writer.Write(Convert.ToBase64String(members.Encode()));
        writer.Write(Convert.ToBase64String(Proposals.Encode()));
        return new SnapshotCapture(
            file =>
            {
                content.WriteTo(file);
                return Crc32C.Of(content.ToArray());
            },
            IsConcurrent: true);
    }

    public string? Verify(Stream file, SnapshotId id) =>
        Crc32C.Of(new BinaryReader(file).ReadBytes((int)file.Length)) == id.Checksum ? null : "its checksum is wrong";

    public RaftSnapshot Load(SnapshotStore store)
    {
        using BinaryReader reader = new(store.OpenRead());
        uint checksum = Crc32C.Of(reader.ReadBytes((int)store.Size));
        reader.BaseStream.Position = 0;
        EntryId last = new(reader.ReadInt64(), reader.ReadInt64());
        (long time, _value) = (reader.ReadInt64(), reader.ReadInt64());
        ClusterConfiguration members = ClusterConfiguration.Decode(Convert.FromBase64String(reader.ReadString()));
        Proposals.Restore(Convert.FromBase64String(reader.ReadString()));
        return new RaftSnapshot(new SnapshotId(last, store.Size, checksum), time, members);
    }

    protected override WorkResult Execute(in Work work, bool isInline)
    {
        if (work.Entry is { } entry)
        {
            _value += entry.Type == EntryType.Application ? BitConverter.ToInt64(entry.Payload.Span) : 0;
            Proposals.Add(work.Id.Session, work.Id.Sequence);
            SetApplied(entry.Id, entry.Time);
        }

        work.Action?.Invoke();
        work.Waiter?.SetResult(_value);
        return WorkResult.Done;
    }

    private static Task<long> Request(Func<TaskCompletionSource<long>, bool> submit)
    {
        TaskCompletionSource<long> waiter = new(TaskCreationOptions.RunContinuationsAsynchronously);
        return submit(waiter) ? waiter.Task : throw new InvalidOperationException("The replica has stopped.");
    }

    /// <summary>A committed entry, a confirmed read, or an action of the replica.</summary>
    public readonly record struct Work(
        LogEntry? Entry, ProposalId Id, TaskCompletionSource<long>? Waiter, Action? Action);
}
