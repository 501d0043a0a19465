using System.Diagnostics;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Statistics;

/// <summary>
/// Times each command for the statistics, the slow log and the latency monitor. When commands run back to back, one
/// command's end time serves as the next command's start time, which saves a clock read. Apply thread only.
/// </summary>
/// <remarks>
/// Reading the clock takes a measurable share of a GET's time. So when a client pipelines calls of the same fast read
/// command, with short arguments and replies, the calls are timed together: the total is exact, and the histogram gets
/// their average. Only the last call of such a run reads the clock; the earlier calls are "untimed".
/// </remarks>
internal sealed class CommandMeter(ServerOptions options) : ICommandMeter, ICallMeter
{
    // A call whose request and reply together exceed this many bytes is always timed.
    private const int MaxUntimedBytes = 1024;

    // Microseconds. If slowlog-log-slower-than is lower than this, every call is timed individually.
    private const int MinSlowLogThreshold = 1000;

    private readonly DiagnosticsSection _options = options.Diagnostics;
    private long _nextStart; // the timestamp from which the next command is timed; 0 if it must read the clock
    private Command? _untimedCommand;
    private int _untimedCalls;

    public CommandStatistics Statistics { get; } = new();

    public SlowLog SlowLog { get; } = new(options.Diagnostics, new SecretArguments(options.Table));

    public LatencyEvents Latency { get; } = new();

    public ReplyLatencySampler ReplyLatency { get; } = new();

    public ServerSampler Sampler { get; } = new();

    /// <summary>Counts the requests that were forwarded to the leader.</summary>
    public ForwardingCounters Forwarding { get; } = new();

    /// <summary>Called with the duration of each sync of the log.</summary>
    public Action<TimeSpan>? SyncMeasured { get; set; }

    /// <summary>The current or last HOTKEYS session; null if there is none.</summary>
    public HotKeyTracker? HotKeys { get; set; }

    public MonitorFeed Monitors { get; } = new(new SecretArguments(options.Table));

    /// <summary>The read that will run directly after the running one, if ReadRunner knows it.</summary>
    public Command? NextCommand { get; set; }

    /// <summary>The start timestamp for the next command.</summary>
    public long Start() => _nextStart != 0 ? _nextStart : Platform.Timestamp;

    /// <summary>
    /// Call before doing other work between two commands, so that the next command is not charged for that time.
    /// </summary>
    public void Pause() => _nextStart = 0;

    /// <summary>Records an executed command.</summary>
    /// <param name="command">The command.</param>
    /// <param name="args">Its arguments, for the slow log.</param>
    /// <param name="started">The result of <see cref="Start"/>.</param>
    /// <param name="failed">Whether it replied with an error.</param>
    /// <param name="client">The client; null if the command came from another node.</param>
    /// <param name="replyBytes">The length of the reply.</param>
    public void RecordExecuted(Command command, in CommandArgs args, long started, bool failed, IClientIdentity? client,
        long replyBytes = 0)
    {
        if (Monitors.Count > 0 && client is not null)
            Monitors.Show(command, args, client);

        bool isShort = args.Frame.Length + replyBytes <= MaxUntimedBytes;
        if (command == NextCommand && !failed && isShort && MayTimeTogether(command))
        {
            _untimedCommand = command;
            _nextStart = started; // so that the next call's time includes this one
            _untimedCalls++;
            Statistics.OnExecuted(command, 0, failed: false, tracksLatency: false);
            return;
        }

        long ended = Platform.Timestamp;
        _nextStart = ended;
        long nanoseconds = (ended - started) * (1_000_000_000 / Stopwatch.Frequency);
        if (_untimedCalls > 0)
            nanoseconds = ShareWithUntimedCalls(nanoseconds, client);

        // For an internal log command (one with a Form), Called is the client command that it replaces.
        Statistics.OnExecuted(command.Called, nanoseconds, failed, _options.LatencyTracking);
        client?.AddCommandTime(nanoseconds);
        if (HotKeys is not null && args.Count > 0)
        {
            long networkBytes = client is null ? 0 : args.Frame.Length + replyBytes;
            HotKeys.OnExecuted(command, args, nanoseconds, networkBytes);
        }

        long microseconds = nanoseconds / 1000;
        LogIfSlow(command, args, microseconds, client);
        long threshold = _options.LatencyMonitorThreshold; // in milliseconds
        if (threshold > 0 && microseconds / 1000 >= threshold)
            Latency.Add(command.Has(CommandFlags.Fast) ? "fast-command" : "command", microseconds / 1000);
    }

    void ICommandMeter.OnExecuted(
        Command command, in CommandArgs args, long started, bool failed, EngineClient? client, long replyBytes) =>
        RecordExecuted(command, args, started, failed, (IClientIdentity?)client, replyBytes);

    IScriptCallObserver? ICommandMeter.OnScriptStarting(Command command, CommandArgs args, EngineClient client)
    {
        if (Monitors.Count == 0)
            return null;

        Monitors.ShowScript(command, args, (IClientIdentity)client);
        return Monitors;
    }

    // ICallMeter covers the commands that scripts call, and the refusals and failures that the engine reports.
    long ICallMeter.Now => Platform.Timestamp;

    void ICallMeter.OnExecuted(Command command, CommandArgs args, long started, ReadOnlySpan<byte> reply)
    {
        if (reply is [(byte)'-', .. ReadOnlySpan<byte> error])
            Statistics.CountError(error);

        long nanoseconds = (Platform.Timestamp - started) * (1_000_000_000 / Stopwatch.Frequency);
        Statistics.OnExecuted(command, nanoseconds, reply is [(byte)'-', ..], _options.LatencyTracking);
        LogIfSlow(command, args, nanoseconds / 1000, ScriptIdentity.Instance);
    }

    void ICallMeter.OnRejected(Command? command, ReadOnlySpan<byte> error)
    {
        Statistics.CountError(error);
        if (command is not null)
            Statistics.OnRejected(command);
    }

    void ICallMeter.OnBlockedCommandFailed(Command command, bool isRefused)
    {
        if (isRefused)
            Statistics.OnRejected(command);
        else
            Statistics.OnBlockedCommandFailed(command);
    }

    /// <summary>
    /// Records a request that was answered without running a command: a refusal, or a reply such as QUEUED that belongs
    /// to a transaction. An error counts under rejected_calls, or with isFailedCall under calls and failed_calls.
    /// </summary>
    public void RecordAnswered(Command? command, ReadOnlySpan<byte> reply, bool isFailedCall, IClientIdentity client)
    {
        Affinity.Require(ThreadRole.Apply);
        bool failed = reply is [(byte)'-', ..];
        if (failed)
            Statistics.CountError(reply[1..]);

        if (command is null)
            return;

        if (failed && !isFailedCall)
        {
            Statistics.OnRejected(command);
        }
        else
        {
            Statistics.OnExecuted(command, 0, failed, _options.LatencyTracking);
            LogIfSlow(command, default, 0, client);
            if (Monitors.Count > 0)
                Monitors.Show(command, default, client);
        }
    }

    private bool MayTimeTogether(Command command) => command.Has(CommandFlags.Fast) && command.Form is null
        && (_untimedCalls == 0 || command == _untimedCommand) && HotKeys is null
        && (ulong)_options.SlowLogSlowerThanMicroseconds >= MinSlowLogThreshold; // unsigned, so -1 (off) passes

    /// <summary>Gives each untimed call its share of the time, and returns what remains for the timed one.</summary>
    private long ShareWithUntimedCalls(long nanoseconds, IClientIdentity? client)
    {
        // An untimed call is fast, so its share is capped at 10 microseconds. The excess stays with the timed call,
        // where the slow log can see it.
        const long maxShare = 10_000;
        long share = Math.Min(nanoseconds / (_untimedCalls + 1), maxShare);
        long shared = share * _untimedCalls;
        Statistics.Find(_untimedCommand!)?.AddTime(share, _untimedCalls, _options.LatencyTracking);
        client?.AddCommandTime(shared);
        _untimedCalls = 0;
        return nanoseconds - shared;
    }

    private void LogIfSlow(Command command, in CommandArgs args, long microseconds, IClientIdentity? client)
    {
        // The unsigned comparison makes -1 disable the slow log.
        if ((ulong)_options.SlowLogSlowerThanMicroseconds <= (ulong)microseconds
            && !command.Has(CommandFlags.SkipSlowlog))
        {
            SlowLog.Add(command, args, microseconds, client);
        }
    }
}
