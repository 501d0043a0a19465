namespace Redis.Server.Frontend.Statistics;

/// <summary>
/// A HOTKEYS session, which finds the keys that cost this node the most CPU time or network bytes. A command's cost is
/// divided among its keys. Apply thread only.
/// </summary>
internal sealed class HotKeyTracker
{
    private readonly List<KeyPosition> _keys = [];
    private readonly HotKeyOptions _options;
    private readonly TopKeys? _topByTime;
    private readonly TopKeys? _topByBytes;
    private readonly long _startedAt = Platform.UnixMilliseconds;
    private readonly long _startTimestamp = Platform.Timestamp;
    private readonly Environment.ProcessCpuUsage _cpuAtStart = ProcessUsage.Cpu;
    private readonly Random _random = Platform.NewRandom();
    private Environment.ProcessCpuUsage _cpuAtStop;
    private TimeSpan _duration;
    private bool _isActive = true;

    // Three cost totals: all commands, the commands in the selected slots, and the sampled commands in those slots.
    private Costs _all;
    private Costs _selected;
    private Costs _sampled;

    public HotKeyTracker(HotKeyOptions options)
    {
        _options = options;
        _topByTime = options.CountsTime ? new TopKeys() : null;
        _topByBytes = options.CountsBytes ? new TopKeys() : null;
    }

    /// <summary>Stops the session if its duration has elapsed, and returns whether it is still running.</summary>
    public bool CheckActive()
    {
        if (_isActive && HasDurationElapsed())
            Stop();

        return _isActive;
    }

    /// <summary>Stops tracking and keeps the results.</summary>
    public void Stop()
    {
        Affinity.Require(ThreadRole.Apply);
        _duration = Platform.ElapsedSince(_startTimestamp);
        _cpuAtStop = ProcessUsage.Cpu;
        _isActive = false;
    }

    /// <summary>Records an executed command.</summary>
    public void OnExecuted(Command command, CommandArgs args, long nanoseconds, long bytes)
    {
        Affinity.Require(ThreadRole.Apply);
        if (!CheckActive())
            return;
        _all.Add(nanoseconds, bytes);
        _keys.Clear();
        if (!KeyFinder.TryFind(command, args, _keys) || _keys.Count == 0
            || !_options.IncludesSlot(KeySlot.Of(args[_keys[0].Position])))
        {
            return;
        }

        _selected.Add(nanoseconds, bytes);
        if (!DrawSample())
            return;
        _sampled.Add(nanoseconds, bytes);
        foreach (KeyPosition key in _keys)
        {
            _topByTime?.Add(args[key.Position], nanoseconds / _keys.Count);
            _topByBytes?.Add(args[key.Position], bytes / _keys.Count);
        }
    }

    /// <summary>HOTKEYS GET.</summary>
    public void Write(RespWriter reply)
    {
        Affinity.Require(ThreadRole.Apply);
        bool isActive = CheckActive();
        Environment.ProcessCpuUsage used = isActive ? ProcessUsage.Cpu : _cpuAtStop;
        TimeSpan duration = isActive ? Platform.ElapsedSince(_startTimestamp) : _duration;
        bool hasSlots = _options.Slots is not null;
        bool reportsSampledTotals = hasSlots && _options.SampleRatio > 1;
        reply.ArrayHeader(1);
        int mapHeader = reply.BeginDeferred(); // written at the end, when the number of fields is known
        int fields = 0;
        Field("tracking-active"u8, isActive ? 1 : 0);
        Field("sample-ratio"u8, _options.SampleRatio);
        reply.BulkString("selected-slots"u8);
        _options.WriteSlots(reply);
        fields++;
        if (reportsSampledTotals)
            Field("sampled-commands-selected-slots-us"u8, _sampled.Microseconds);
        if (hasSlots)
            Field("all-commands-selected-slots-us"u8, _selected.Microseconds);
        Field("all-commands-all-slots-us"u8, _all.Microseconds);
        if (reportsSampledTotals)
            Field("net-bytes-sampled-commands-selected-slots"u8, _sampled.Bytes);
        if (hasSlots)
            Field("net-bytes-all-commands-selected-slots"u8, _selected.Bytes);
        Field("net-bytes-all-commands-all-slots"u8, _all.Bytes);
        Field("collection-start-time-unix-ms"u8, _startedAt);
        Field("collection-duration-ms"u8, (long)duration.TotalMilliseconds);
        if (_topByTime is not null)
        {
            Field("total-cpu-time-user-ms"u8, (long)(used.UserTime - _cpuAtStart.UserTime).TotalMilliseconds);
            Field("total-cpu-time-sys-ms"u8,
                (long)(used.PrivilegedTime - _cpuAtStart.PrivilegedTime).TotalMilliseconds);
        }

        if (_topByBytes is not null)
            Field("total-net-bytes"u8, _topByBytes.Total);
        if (_topByTime is not null)
            Keys("by-cpu-time-us"u8, _topByTime, unit: 1000);
        if (_topByBytes is not null)
            Keys("by-net-bytes"u8, _topByBytes, unit: 1);
        reply.EndDeferred(mapHeader, '%', fields);

        void Field(ReadOnlySpan<byte> name, long value)
        {
            reply.BulkString(name);
            reply.Integer(value);
            fields++;
        }

        void Keys(ReadOnlySpan<byte> name, TopKeys keys, long unit)
        {
            (byte[] Key, long Cost)[] highest = [.. keys.Highest(_options.Count)];
            reply.BulkString(name);
            reply.ArrayHeader(highest.Length * 2);
            foreach ((byte[] key, long cost) in highest)
            {
                reply.BulkString(key);
                reply.Integer(cost / unit);
            }

            fields++;
        }
    }

    private bool HasDurationElapsed() =>
        _options.DurationSeconds > 0 && Platform.ElapsedSince(_startTimestamp).TotalSeconds >= _options.DurationSeconds;

    /// <summary>Picks one in SampleRatio commands at random.</summary>
    private bool DrawSample() => _options.SampleRatio <= 1 || _random.NextInt64(_options.SampleRatio) == 0;

    private struct Costs
    {
        private long _nanoseconds;

        public readonly long Microseconds => _nanoseconds / 1000;

        public long Bytes { get; private set; }

        public void Add(long nanoseconds, long bytes)
        {
            _nanoseconds += nanoseconds;
            Bytes += bytes;
        }
    }
}
