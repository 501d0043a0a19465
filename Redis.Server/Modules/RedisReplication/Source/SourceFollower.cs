using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>Where this node leads and the cluster follows a Redis: keeps the connection to it.</summary>
internal sealed class SourceFollower : IDisposable
{
    private static readonly TimeSpan RetryInterval = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly IConsensus _consensus;
    private readonly NodeIdentity _self;
    private readonly CommandContext _context;
    private readonly ServerOptions _options;
    private readonly TransportDialer _dial;
    private readonly ILogger _logger;
    private CancellationTokenSource? _stop;
    private long _followed;
    private volatile SourceLink? _link;

    public SourceFollower(
        IConsensus consensus, NodeIdentity self, CommandContext context, ServerOptions options, TransportDialer dial,
        ILogger logger)
    {
        _consensus = consensus;
        _self = self;
        _context = context;
        _options = options;
        _dial = dial;
        _logger = logger;
        context.Following.Changed += SourceChanged;
    }

    /// <summary>The connection, or null. Any thread.</summary>
    public SourceLink? Link => _link;

    /// <summary>Keys read so far of the copy in progress. Any thread.</summary>
    public long CopiedKeys => _context.Replacement.Copy?.Keys ?? 0;

    /// <summary>When the last connection ended (<see cref="Environment.TickCount64"/>). Any thread.</summary>
    public long EndedAt { get; private set; } = Environment.TickCount64;

    public void Dispose() => Stop();

    private void SourceChanged()
    {
        if (_context.Following.Source is { Refusal.Length: > 0 } source)
            _logger.LogError("{Host}:{Port} cannot be followed: {Reason}", source.Host, source.Port, source.Refusal);

        Reconcile();
    }

    /// <summary>Begins or ends following where there is reason to. Any thread, at any time.</summary>
    public void Reconcile()
    {
        long wanted = _consensus.State.Role == RaftRole.Leader
            && _context.Following.Source is { Refusal: "" } source ? source.Number : 0;
        lock (_lock)
        {
            if (wanted == _followed)
                return;

            Stop();
            _followed = wanted;
            if (wanted != 0)
            {
                CancellationTokenSource stop = _stop = new CancellationTokenSource();
                _ = Task.Run(() => FollowAsync(wanted, stop.Token), CancellationToken.None);
            }
        }
    }

    private void Stop()
    {
        _ = _stop?.CancelAsync();
        _stop = null;
    }

    private async Task FollowAsync(long number, CancellationToken stop)
    {
        string before = "";
        while (!stop.IsCancellationRequested)
        {
            string reason = await TryFollowAsync(number, stop).ConfigureAwait(false);
            if (reason != before && !stop.IsCancellationRequested)
                _logger.LogWarning("No connection to the Redis that the cluster follows: {Reason}", reason);

            before = reason;
            await Task.Delay(RetryInterval, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Follows until something is in the way, and answers what.</summary>
    private async Task<string> TryFollowAsync(long number, CancellationToken stop)
    {
        SourceIntake intake = new(_consensus, number);
        try
        {
            // Everything that came before, also by way of another leader, is applied first: it tells where to go on.
            if (!await AppliedAsync().ConfigureAwait(false) || _context.Following.Source is not { Refusal: "" } source
                || source.Number != number)
            {
                return "this node does not lead";
            }

            if (_context.Replacement.Copy is not null)
                await intake.AddAsync(SourceStep.CopyBreaksOff, 0, default).ConfigureAwait(false);

            Transport transport = await _dial($"{source.Host}:{source.Port}", stop).ConfigureAwait(false);
            using SourceLink link = new(source, _self.ClusterId, _context, intake, transport, _options, _logger);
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
            EndedAt = Environment.TickCount64;
            await intake.SettledAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private Task<bool> AppliedAsync()
    {
        TaskCompletionSource<bool> applied = new(TaskCreationOptions.RunContinuationsAsynchronously);
        return _consensus.CatchUp(applied.SetResult) ? applied.Task : Task.FromResult(false);
    }
}
