using System.Text;
using Raft.Core;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Security;
using Redis.Server.Modules.Sharding;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>
/// What a group does with its log, without a log: two replicas apply the same entries, one of them from snapshots.
/// </summary>
internal sealed class SimulatedGroup : IDisposable
{
    private readonly Replica[] _replicas = [new(), new()];
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private long _term = 1;
    private long _index;

    /// <param name="id">32 characters.</param>
    /// <param name="slots">What it has at the beginning.</param>
    public SimulatedGroup(string id, params SlotRange[] slots)
    {
        Id = id;
        Apply(new ShardWriter(ShardAction.Bootstrap).Text(id).Ranges(slots));
    }

    public string Id { get; set; }

    /// <summary>Milliseconds that have passed for all groups.</summary>
    public long Clock { get; set; }

    /// <summary>Where clients find it.</summary>
    public string Address => $"{Id[0]}:1";

    public ShardNode Node => new($"{Id}00000001", Address);

    public ShardState State => ShardState.Of(_replicas[0].Context);

    public Redis.Server.Engine.Store.Keyspace Keyspace => _replicas[0].Context.Keyspace;

    /// <summary>The last entry.</summary>
    public EntryId Last => new(_term, _index);

    /// <summary>Runs a client's request; its reply in short form.</summary>
    public string Run(bool isAsking, params string[] words)
    {
        byte[] frame = TestClient.Encode(new Request(words));
        _parser.Parse(frame, out _);
        bool isWrite = _replicas[0].Context.Table.Lookup(_parser.Args(frame))!.EntersLog;
        byte[] payload = isAsking ? [EntryPayload.Asking, .. frame] : frame;
        return isWrite ? Commit(payload) : _replicas[0].Read(payload, Last);
    }

    /// <summary>Applies an entry about groups: the error, or nothing.</summary>
    public string Apply(ShardWriter entry)
    {
        Commit(entry.ToArray());
        return State.Refusal;
    }

    /// <summary>RAFT.IMPORT as it comes from another group.</summary>
    public string Import(byte[] request)
    {
        _parser.Parse(request, out _);
        return ImportRequest.Read(_parser.Args(request), out string error) is { } entry ? Apply(entry) : error;
    }

    /// <summary>Runs a transaction; its reply in short form.</summary>
    public string Transact(params string[] lines) => Commit([EntryPayload.Transaction,
        .. BitConverter.GetBytes(lines.Length), .. lines.SelectMany(line => TestClient.Encode(Request.Parse(line)))]);

    /// <summary>Changes both replicas without an entry.</summary>
    public void Configure(Action<CommandContext> change) =>
        Array.ForEach(_replicas, replica => change(replica.Context));

    /// <summary>Another leader.</summary>
    public void BeginTerm()
    {
        LogEntry noop = new(new EntryId(++_term, ++_index), EntryType.Noop, Time, default);
        foreach (Replica replica in _replicas)
            replica.Runner.Observe(noop);
    }

    /// <summary>The second replica goes on from what a snapshot holds of groups and moves.</summary>
    public void Reload() => SavedShardState.Copy(_replicas[0].Context, _replicas[1].Context);

    public string? FindDifference() => SavedShardState.FindDifference(_replicas[0].Context, _replicas[1].Context);

    public bool AreReplicasEqual() =>
        Digest.Of(_replicas[0].Context.Keyspace).Equals(Digest.Of(_replicas[1].Context.Keyspace))
        && State.Moving.Keys.Select(Encoding.Latin1.GetString).Order()
            .SequenceEqual(ShardState.Of(_replicas[1].Context).Moving.Keys.Select(Encoding.Latin1.GetString).Order());

    public void Dispose()
    {
        foreach (Replica replica in _replicas)
            Scripts.Of(replica.Context).Dispose();
    }

    private long Time => 1_700_000_000_000 + Math.Max(Clock, _index);

    private string Commit(byte[] payload)
    {
        LogEntry entry = new(new EntryId(_term, ++_index), EntryType.Application, Time, payload);
        string[] replies = [.. _replicas.Select(replica => replica.Apply(entry))];
        return replies.Distinct().Count() == 1
            ? replies[0] : throw new InvalidOperationException($"Replicas differ: {string.Join(" / ", replies)}");
    }

    private sealed class Replica
    {
        private static readonly CommandTable All = new(Redis.Server.Node.Commands);

        public Replica()
        {
            UserDirectory users = new(All, new ServerOptions(ModuleList.All).Security);
            Context = EngineState.Create(
                new CommandTable([.. ReplicatedCommands.Rows, .. new UserEntries(users).Rows]), users.Replicated,
                state => ModuleList.All.ToList().ForEach(module => module.AddState(state)));
            Runner = new CommandRunner(Context);
        }

        public CommandContext Context { get; }

        public CommandRunner Runner { get; }

        public string Apply(in LogEntry entry)
        {
            Context.Reply.Clear();
            Runner.Apply(Runner.Prepare(entry.Payload), entry.Id.Position, entry.Time);
            return Answer();
        }

        public string Read(byte[] payload, EntryId at)
        {
            Context.Reply.Clear();
            Runner.Read(Runner.Prepare(payload), at.Position, Context.Now, Context.Now, isByClusterTime: true,
                client: null);
            return Answer();
        }

        private string Answer() => Reply.TryRead(Context.Reply.Written, out _) is { } reply ? ReplyText.Of(reply) : "";
    }
}
