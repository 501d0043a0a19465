using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>Maintains the link to the source while this node is the leader, and reconnects after failures.</summary>
/// <remarks>
/// A broken link is retried every second. A refusal of the source's data is final: a log entry sets the source's
/// StopReason, and no leader connects until the next REPLICAOF.
/// </remarks>
internal sealed class SourceConnector : IDisposable
{
    private static readonly TimeSpan RetryInterval = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly ModuleContext _node;
    private readonly CommandContext _context;
    private readonly ServerOptions _options;
    private readonly TransportDialer _dial;
    private readonly ILogger _logger;
    private CancellationTokenSource? _stop;

    // The id of the source being replicated from, which is the log index of its REPLICAOF entry; 0 for none.
    private long _currentSourceId;
    private volatile SourceLink? _link;
    private volatile string _lastFailure = "";

    public SourceConnector(ModuleContext node, TransportDialer dial, ILogger logger)
    {
        _node = node;
        CommandContext context = node.Engine;
        _context = context;
        _options = node.Options;
        _dial = dial;
        _logger = logger;
        SourceState.Of(context).Changed += OnSourceChanged;

        // A leader of an earlier release may have committed a full sync that no node had the memory to load. A new
        // leader then withdraws it with a refusal. Take a snapshot to remove that sync from the log. Otherwise a node
        // that restarts with more memory would replay the log, and load the refused data.
        SourceState.Of(context).CopyWithdrawn += () =>
            _ = node.Control.Snapshots.TakeAsync(keepsTail: false, waits: true);
    }

    /// <summary>The current link, or null. Thread-safe.</summary>
    public SourceLink? Link => _link;

    /// <summary>Keys loaded so far by the full sync in progress. Thread-safe.</summary>
    public long CopiedKeys => DataReplacement.Of(_context).Copy?.Keys ?? 0;

    /// <summary>Why the last link to the present source ended; empty if none has. Thread-safe.</summary>
    public string LastFailure => _lastFailure;

    /// <summary>When the last link closed (<see cref="Platform.TickCount"/>). Thread-safe.</summary>
    public long DisconnectedAt { get; private set; } = Platform.TickCount;

    public void Dispose() => Stop();

    private void OnSourceChanged()
    {
        if (SourceState.Of(_context).Source is { StopReason.Length: > 0 } source)
            _logger.LogError("{Host}:{Port} cannot be followed: {Reason}", source.Host, source.Port, source.StopReason);

        Reconcile();
    }

    /// <summary>Starts or stops the link to match the current role and source. Idempotent and thread-safe.</summary>
    public void Reconcile()
    {
        long wanted = 0;
        if (_node.Group.State.Role == RaftRole.Leader && SourceState.Of(_context).Source is { StopReason: "" } source)
            wanted = source.SourceId;

        lock (_lock)
        {
            if (wanted == _currentSourceId)
                return;

            Stop();
            _currentSourceId = wanted;
            _lastFailure = "";
            if (wanted != 0)
            {
                CancellationTokenSource stop = new();
                _stop = stop;
                _ = FollowAsync(wanted, stop.Token);
            }
        }
    }

    private void Stop()
    {
        if (_stop is { } stop)
            Platform.Queue(static source => source.Cancel(), stop); // its callbacks must not run under the lock

        _stop = null;
    }

    private async Task FollowAsync(long sourceId, CancellationToken stop)
    {
        await Platform.Yield();
        string previousReason = "";
        while (!stop.IsCancellationRequested)
        {
            string reason = await TryFollowAsync(sourceId, stop).ConfigureAwait(false);
            if (reason != previousReason && !stop.IsCancellationRequested)
                _logger.LogWarning("No connection to the upstream Redis: {Reason}", reason);

            previousReason = reason;
            lock (_lock)
            {
                if (_currentSourceId == sourceId && !stop.IsCancellationRequested)
                    _lastFailure = reason;
            }

            await Platform.Delay(RetryInterval, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Replicates until the link fails, and returns the reason.</summary>
    private async Task<string> TryFollowAsync(long sourceId, CancellationToken stop)
    {
        SourceProposer proposer = new(_node.Group, _node.Proposer, sourceId);
        try
        {
            // Apply all earlier entries first, including those of previous leaders: they determine the offset to resume
            // at.
            if (!await ReadBarrierAsync().ConfigureAwait(false)
                || SourceState.Of(_context).Source is not { StopReason: "" } source
                || source.SourceId != sourceId)
            {
                return "this node is not the leader";
            }

            if (source.Port == 0)
                return "port 0 only keeps the cluster read-only. If migrate --back was interrupted, repeat it";

            SourceAdmission admission =
                await SourceAdmission.CreateAsync(_node, _options.Raft.ConnectionTimeout).ConfigureAwait(false);

            // If the full sync of an earlier link did not fit in memory, record the refusal instead of trying again.
            if (DataReplacement.Of(_context).Copy is { IsTooLarge: true } copy
                && admission.CheckCopy(copy, 0) is { } refusal)
            {
                await proposer.AddAsync(SourceStep.Refused, 0, ByteText.Encode(refusal)).ConfigureAwait(false);
                return refusal;
            }

            // Discard the partial RDB file of a full sync that an earlier link did not finish.
            if (DataReplacement.Of(_context).Copy is not null)
                await proposer.AddAsync(SourceStep.FullSyncAborted, 0, default).ConfigureAwait(false);

            Transport transport = await _dial($"{source.Host}:{source.Port}", stop).ConfigureAwait(false);
            using SourceLink link =
                new(source, _node.Group.Self.ClusterId, _context, proposer, admission, transport, _options,
                    _logger);
            using CancellationTokenRegistration closing = stop.Register(transport.Shutdown);
            _link = link;
            await link.RunAsync().ConfigureAwait(false);
            return "";
        }
        catch (Exception exception) when (exception is IOException or SocketException or ObjectDisposedException
            or OperationCanceledException or FormatException)
        {
            return exception.Message;
        }
        finally
        {
            _link = null;
            DisconnectedAt = Platform.TickCount;
            await proposer.SettledAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>
    /// Waits until this node has applied all committed entries (a read barrier); false if that fails.
    /// </summary>
    private Task<bool> ReadBarrierAsync()
    {
        Completion<bool> applied = new();
        return _node.ReadBarrier.TryBegin(applied.SetResult) ? applied.Task : Task.FromResult(false);
    }
}
