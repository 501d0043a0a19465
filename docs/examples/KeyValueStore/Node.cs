using System.Diagnostics;
using System.Threading.Channels;
using Raft.Core;
using Raft.Storage;
using Reply = System.Threading.Tasks.TaskCompletionSource<string>;

namespace KeyValueStore;

/// <summary>
/// The host of a <see cref="RaftServer"/>. One event loop owns the server and the data, so nothing needs a lock. Other
/// threads only post to its inbox. An exception in the loop ends the process, which then restarts from its files.
/// </summary>
internal sealed class Node : IRaftCallbacks, IDisposable
{
    // Both are small, so that snapshots are soon taken and sent.
    private const int EntriesPerSnapshot = 100;
    private static readonly RaftOptions Options = new() { KeptEntries = 10 };

    private readonly Channel<Action> _inbox = Channel.CreateBounded<Action>(1024);
    private readonly PendingProposals<Reply> _writes = new();
    private readonly Queue<(long Id, string Key, Reply Reply)> _reads = new();
    private readonly RaftFrameReader _frames = new();
    private readonly Store _store = new();
    private readonly DataDirectory _directory;
    private readonly MetadataFile _metadata;
    private readonly RaftLog _log;
    private readonly SnapshotStore _snapshots;
    private readonly RaftServer _server;
    private readonly TcpTransport _transport;
    private long _lastReadId;
    private SnapshotId? _received;
    private IReadOnlyList<string> _warnings = [];

    public Node(string cluster, int id, string address)
    {
        _directory = DataDirectory.Open(Path.Combine(cluster, $"node-{id}"), new PosixDisk());
        _metadata = MetadataFile.Open(_directory);
        _log = RaftLog.Open(_directory, new RaftLogOptions { ClusterId = cluster, NodeId = id });
        _log.Synced = Wake;
        _log.Failed = failure => _inbox.Writer.TryComplete(failure); // ends the loop: a failed fsync is final
        _snapshots = SnapshotStore.Open(_directory, "snapshot");
        RaftSnapshot? snapshot = null;
        if (_snapshots.Exists)
        {
            using Stream file = _snapshots.OpenRead();
            snapshot = _store.TryLoad(file) ?? throw new InvalidDataException($"{_snapshots.Path} is damaged.");
            _snapshots.Adopt(snapshot.Id); // without this, it could not be sent to a follower
        }

        Metadata saved = _metadata.Current;
        RaftRestart restart = new(saved.StoreId, saved.Term, saved.VotedFor, snapshot);
        _server = new RaftServer(id, Options, _log, this, new Random(), restart);
        _transport = new TcpTransport(cluster, id, address)
        {
            OnConnected = (peer, at) => _inbox.Writer.WriteAsync(() => _transport!.SetAddress(peer, at)),
            OnFrame = (peer, frame) => _inbox.Writer.WriteAsync(() => Deliver(peer, frame)),
            OnDisconnected = peer => _inbox.Writer.WriteAsync(() => _server.PeerDisconnected(peer)),
            OnRequest = RequestAsync,
        };
        ConfigurationChanged(_server.Configuration); // the server's constructor invokes no callback
    }

    /// <summary>Runs until the listener or the event loop fails.</summary>
    public async Task RunAsync(Action onListening)
    {
        Task listening = _transport.ListenAsync(onListening);
        await (listening.IsCompleted ? listening : await Task.WhenAny(listening, LoopAsync()));
    }

    public void Dispose()
    {
        _snapshots.Dispose();
        _log.Dispose();
        _metadata.Dispose();
        _directory.Dispose();
    }

    private async Task LoopAsync()
    {
        using Timer ticks = new(_ => Wake(), null, TimeSpan.Zero, Options.HeartbeatInterval / 10);
        long previous = Stopwatch.GetTimestamp();
        while (await _inbox.Reader.WaitToReadAsync())
        {
            // 1. Time. The wall clock only stamps entries; timeouts use the monotonic one.
            long now = Stopwatch.GetTimestamp();
            _server.Time = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
            _server.Periodic(Stopwatch.GetElapsedTime(previous, now));
            previous = now;

            // 2. What the disk has finished, and a batch of messages and requests.
            _server.LogSynced(_log.Durable);
            for (int left = _inbox.Reader.Count; left > 0 && _inbox.Reader.TryRead(out Action? input); left--)
                input();

            // 3. The state machine's progress, which a callback may not report itself.
            InstallReceivedSnapshot();
            _server.EntriesApplied(_store.Applied.Index);
            _log.ReleaseApplied(_store.Applied.Index, _server.HeldByAll);
            TakeSnapshotIfDue();

            // 4. One round of messages and one fsync for the whole batch, in parallel.
            _server.Replicate();
            _transport.Flush();
            _log.StartSync();
            LogNewWarnings();
        }
    }

    private void Wake() => _inbox.Writer.TryWrite(static () => { });

    private void Deliver(int peer, byte[] frame)
    {
        try
        {
            _frames.Deliver(_server, peer, frame);
        }
        catch (FormatException exception)
        {
            Log($"dropped a message of node {peer}: {exception.Message}");
        }
    }

    private async Task<string> RequestAsync(string line)
    {
        Reply reply = new(TaskCreationOptions.RunContinuationsAsynchronously);
        await _inbox.Writer.WriteAsync(() =>
        {
            if (Execute(line, reply) is { } immediate)
                reply.SetResult(immediate);
        });
        return await reply.Task;
    }

    /// <summary>Returns the reply to a client's command, or null if a callback will give it.</summary>
    private string? Execute(string line, Reply reply) => line.Split(' ', 3) switch
    {
        ["get", string key] => Read(key, reply),
        ["set", string key, string value] =>
            Track(_server.Propose(Store.Encode(key, value), out EntryId entry), entry, reply),
        ["add", string node, string address] when int.TryParse(node, out int id) && id > 0 =>
            Track(_server.AddMember(id, address, out EntryId entry), entry, reply),
        ["remove", string node] when int.TryParse(node, out int id) =>
            Track(_server.RemoveMember(id, out EntryId entry), entry, reply),
        ["bootstrap"] => Bootstrap(),
        ["status"] => $"node {_server.NodeId}, leader {_server.Leader}, voters " + string.Join(' ',
            _server.ConfigurationAt(_store.Applied.Index).Members.Where(m => m.IsVoter).Select(m => m.Id)),
        _ => "ERROR use get KEY, set KEY VALUE, add ID IP:PORT, remove ID, bootstrap or status",
    };

    /// <summary>
    /// Only an operator may ask for this. A node cannot tell a first start from a lost disk, so one that bootstrapped
    /// whenever its log was empty would form a second cluster.
    /// </summary>
    private string Bootstrap()
    {
        try
        {
            _server.Bootstrap(_transport.Address); // possible again if a crash has lost the first entry
            return "OK";
        }
        catch (InvalidOperationException)
        {
            return "ERROR this node already belongs to a cluster";
        }
    }

    private string? Read(string key, Reply reply)
    {
        // Queue the read first, because a sole voter confirms it within the call.
        _reads.Enqueue((++_lastReadId, key, reply));
        if (!_server.RequestRead(_lastReadId))
            ReadsFailed();

        return null;
    }

    private string? Track(ProposeResult result, EntryId entry, Reply reply)
    {
        if (result != ProposeResult.Accepted)
            return result is ProposeResult.InvalidChange or ProposeResult.TooLarge ? $"ERROR {result}" : Retry(result);

        _writes.Add(entry, reply);
        return null;
    }

    private string Retry(ProposeResult reason) =>
        reason == ProposeResult.NotLeader && _server.Configuration.Find(_server.Leader) is { } leader
            ? $"MOVED {leader.Address}" : $"TRYAGAIN {reason}";

    /// <summary>The loop waits meanwhile. A large state would be copied here, and written by another thread.</summary>
    private void TakeSnapshotIfDue()
    {
        if (_store.Applied.Index - _snapshots.Id.Last.Index < EntriesPerSnapshot || _server.IsSendingSnapshot)
            return;

        using SnapshotStream file = _snapshots.Create(_store.Applied);
        uint checksum = _store.Save(file, _server.ConfigurationAt(_store.Applied.Index));
        if (file.Commit(checksum) is { } id)
            _server.SnapshotTaken(id); // compacts the log
    }

    private void InstallReceivedSnapshot()
    {
        if (_received is not { } id)
            return;

        _received = null;
        bool isIntact;
        using (Stream file = _snapshots.OpenReceived(id))
            isIntact = _store.TryLoad(file) is not null;

        if (isIntact)
        {
            _snapshots.Install(id);
            _server.SnapshotInstalled(id);
            Log($"installed a snapshot up to entry {id.Last.Index}");
        }
        else
        {
            _snapshots.DropReceived();
            _server.SnapshotRejected(id); // the leader sends it again
        }
    }

    private void LogNewWarnings()
    {
        IReadOnlyList<string> current = _server.Status().Warnings;
        foreach (string warning in current.Except(_warnings))
            Log(warning);

        _warnings = current;
    }

    private void Log(string text) => Console.Error.WriteLine($"node {_server.NodeId}: {text}");

    // The callbacks. They run within the loop's calls to the server, and must not give it another input.

    public void PersistTermAndVote(long term, int votedFor) =>
        _metadata.Save(_metadata.Current with { Term = term, VotedFor = votedFor }); // returns after the fsync

    public void Apply(in LogEntry entry)
    {
        _store.Apply(entry);
        while (_writes.TryResolve(entry.Id, out Reply reply, out ProposalFate fate))
            reply.SetResult(fate == ProposalFate.Committed ? "OK" : "UNKNOWN the leader has changed");
    }

    public void ReadReady(long readId)
    {
        while (_reads.TryPeek(out (long Id, string Key, Reply Reply) read) && read.Id <= readId)
            _reads.Dequeue().Reply.SetResult(_store.Find(read.Key) is { } value ? $"VALUE {value}" : "NONE");
    }

    public void ReadsFailed()
    {
        while (_reads.Count > 0)
            _reads.Dequeue().Reply.SetResult("TRYAGAIN no leader has confirmed the read");
    }

    public void StateChanged(in RaftChange change)
    {
        if (change.Role == RaftRole.Leader)
            Log($"leads in term {change.Term}");

        // The next leader may still commit these writes, so they must not be reported as failed.
        while (_writes.TryAbandon(out Reply reply))
            reply.SetResult("UNKNOWN the leader has changed");
    }

    public void ConfigurationChanged(ClusterConfiguration configuration)
    {
        foreach (Member member in configuration.Members)
            _transport.SetAddress(member.Id, member.Address);
    }

    public ReadOnlyMemory<byte> ReadSnapshot(SnapshotId snapshot, long offset, int maxBytes) =>
        _snapshots.ReadChunk(snapshot, offset, maxBytes);

    public void StoreSnapshotChunk(SnapshotId snapshot, long offset, ReadOnlyMemory<byte> chunk) =>
        _snapshots.StoreChunk(snapshot, offset, chunk.Span);

    public void InstallSnapshot(RaftSnapshot snapshot) => _received = snapshot.Id;

    public void Send(int to, in VoteRequest message) => _transport.To(to).Write(message);
    public void Send(int to, in VoteReply message) => _transport.To(to).Write(message);
    public void Send(int to, in AppendRequest message) => _transport.To(to).Write(message);
    public void Send(int to, in AppendReply message) => _transport.To(to).Write(message);
    public void Send(int to, in SnapshotRequest message) => _transport.To(to).Write(message);
    public void Send(int to, in SnapshotReply message) => _transport.To(to).Write(message);
    public void Send(int to, in TimeoutNow message) => _transport.To(to).Write(message);
    public void Send(int to, in ReadIndexRequest message) => _transport.To(to).Write(message);
    public void Send(int to, in ReadIndexReply message) => _transport.To(to).Write(message);
}
