using Raft.Core;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Memory;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Commands;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Statistics;
using Redis.Server.Modules.Debugging;
using Redis.Server.Modules.RedisReplication;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Harness;

/// <summary>Our command table, keyspace and entry runner, without sockets or Raft.</summary>
internal sealed class LocalExecutor : IDisposable
{
    private readonly CommandContext _context;
    private readonly CommandRunner _runner;
    private readonly RespWriter _frame = new();
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private long _index;

    /// <param name="more">Commands besides the server's own.</param>
    public LocalExecutor(params Command[] more)
        : this(OracleRelease.Redis88, more)
    {
    }

    /// <param name="release">The Redis release whose replies it gives; 7.0 is the mode of old logs.</param>
    /// <param name="more">Commands besides the server's own.</param>
    public LocalExecutor(OracleRelease release, params Command[] more)
    {
        Writer = new RespWriter { UsesRedis70Format = release == OracleRelease.Redis70 };
        _context = new CommandContext
        {
            Table = new CommandTable(
            [
                .. ReplicatedCommands.Rows, .. ReplicaOfCommands.Rows, .. ConnectionCommands.Rows, .. ClientCommands.Rows,
                .. SubscribeCommands.Rows, .. MonitorCommands.Rows, .. ServerCommands.Rows, .. SaveCommands.Rows,
                .. ConfigCommands.Rows,
                .. SlowLogCommands.Rows, .. LatencyCommands.Rows, .. HotKeysCommands.Rows,
                .. AclCommands.Rows, .. ClusterCommands.Rows,
                .. DebugCommands.Rows, .. RefusedCommands.Rows, .. ReplicaCommands.Rows, .. TransactionControl.Rows,
                .. WaitCommands.Rows, .. more,
            ]),
            Reply = Writer,
        };

        _runner = new CommandRunner(_context, new CommandMeter(new ServerOptions(ModuleList.All)));
    }

    /// <summary>
    /// Receives the replies, in the form of the Redis release being compared. Its protocol version and muting may be
    /// set.
    /// </summary>
    public RespWriter Writer { get; }

    /// <summary>The engine, for parts of its state that have no property here.</summary>
    public CommandContext Context => _context;

    /// <summary>The data.</summary>
    public Databases Databases => _context.Databases;

    /// <summary>The data of database 0.</summary>
    public Redis.Server.Engine.Store.Keyspace Keyspace => _context.Databases[0];

    /// <summary>The database chosen by SELECT.</summary>
    public int Database { get; set; }

    /// <summary>Limits and thresholds of the data types.</summary>
    public DataOptions Options
    {
        get => _context.Options;
        set => _context.Options = value;
    }

    /// <summary>The group version (<see cref="GroupVersion"/>).</summary>
    public int Version
    {
        get => _context.Version;
        set => _context.Version = value;
    }

    /// <summary>The user that runs requests, as ACL SETUSER rules; null for an unrestricted user.</summary>
    public (string Name, string Rules)? Caller { get; set; }

    /// <summary>Cluster time of the next entries.</summary>
    public long Now { get; set; } = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();

    /// <summary>Allows commands to block.</summary>
    public BlockingCommands Waiting => _context.State.Waiting;

    /// <summary>Instructions that scripts may use.</summary>
    public long ScriptInstructions { get; set; } = ScriptLimits.DefaultInstructions;

    /// <summary>Memory that a script may hold.</summary>
    public long ScriptMemory { get; set; } = ScriptLimits.DefaultMemory;

    public MemoryBudget Budget => _context.Budget;

    /// <summary>The script engine.</summary>
    public Scripts Scripts => Scripts.Of(_context);

    /// <summary>Whether memory is over maxmemory for scripts.</summary>
    public bool IsOutOfMemory { get; set; }

    /// <summary>The entry of the last write. The next entry's random seeds are derived from it.</summary>
    public EntryId LastEntry
    {
        get => new(1, _index);
        set => _index = value.Index;
    }

    /// <summary>Runs a request as the server does: a write as a log entry, a read on the current state.</summary>
    public Reply Run(Request request)
    {
        RunRaw(request);
        Reply reply = Reply.TryRead(Writer.Written, out int consumed)
            ?? throw new InvalidDataException($"No whole reply to {request}: {Request.Quote(Writer.Written.ToArray())}");
        if (consumed != Writer.Length)
            throw new InvalidDataException($"More than one reply to {request}: {Request.Quote(Writer.Written.ToArray())}");
        return reply;
    }

    /// <summary>As <see cref="Run(Request)"/>.</summary>
    public Reply Run(params string[] words) => Run(new Request(words));

    /// <summary>Runs a request. Unless muted, the reply is left in <see cref="Writer"/>.</summary>
    public void RunRaw(Request request)
    {
        _frame.Clear();
        request.WriteTo(_frame);
        Writer.Clear();
        RequestHeaders headers = new()
        {
            Database = Database,
            Limits = new ScriptLimits(ScriptInstructions, ScriptMemory),
            Flags = new RequestFlags { IsOutOfMemory = IsOutOfMemory },
        };
        PreparedRequest prepared = _runner.Prepare(headers.Wrap(OnBehalf(_frame.WrittenMemory).Span));
        Command? command = _context.Table.Find(request.Args[0]);
        if (command is { Subcommands.Count: > 0 } && request.Args.Length > 1)
            command = _context.Table.FindSubcommand(command, request.Args[1]);
        _parser.Parse(_frame.Written, out _);
        if (command is not null && (command.EntersLog || command.MayWait(_parser.Args(_frame.Written))))
        {
            Apply(prepared);
        }
        else if (!_runner.Read(prepared, LastEntry.Position, Now, Now, isByClusterTime: false, client: null))
        {
            Apply(prepared); // keeps what the read found
            Writer.Clear();
            _runner.Read(prepared, LastEntry.Position, Now, Now, isByClusterTime: true, client: null);
        }

        Database = _context.Keyspace.Number;
    }

    /// <summary>Applies an entry that only advances time.</summary>
    public void Tick(long now)
    {
        Now = now;
        _runner.Apply(_runner.Prepare(EntryPayload.TickBytes), new EntryPosition(1, ++_index), now);
    }

    /// <summary>Applies an encoded log entry. Its reply, if any, is left in <see cref="Writer"/>.</summary>
    public void ApplyPayload(ReadOnlyMemory<byte> payload)
    {
        Writer.Clear();
        LogEntry entry = new(new EntryId(1, ++_index), EntryType.Application, Now, payload);
        _runner.Prefetcher.Note(payload.Span, entry.Id.Position);
        _runner.Prefetcher.Fetch();
        _runner.Apply(_runner.Prepare(payload), entry.Id.Position, entry.Time);
    }

    private ReadOnlyMemory<byte> OnBehalf(ReadOnlyMemory<byte> payload)
    {
        if (Caller is not { } caller)
            return payload;

        AclUser user = new(caller.Name, new AclRules(_context.Table, allChannelsByDefault: false).Parse(caller.Rules));
        return new RequestHeaders { Caller = CallerCache.Serialize(user, Version) }.Wrap(payload.Span);
    }

    private void Apply(in PreparedRequest prepared) =>
        _runner.Apply(prepared, new EntryPosition(1, ++_index), Now);

    public void Dispose()
    {
        Scripts.Of(_context).Dispose();
        _frame.Dispose();
        Writer.Dispose();
    }
}
