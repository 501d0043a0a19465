using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// The byte I/O of one client: its unparsed input, its output queue, and the ways in which its connection ends. It
/// knows nothing about requests. Only the connection's own loop may use the input.
/// </summary>
internal sealed class ClientSocket : ISendTarget
{
    // With the timeout option, replies are sent in pieces of this size, so that a slow reader's progress is seen.
    private const int PieceBytes = 32 * 1024;

    // A longer message makes the buffers of TLS grow, and they never shrink.
    private const int ShortMessageBytes = 4096;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    private readonly TransportReader _input;
    private readonly ClientInfo _info;
    private readonly ClientCounters.Contribution _counted;
    private readonly ServerOptions _options;
    private readonly Func<bool> _readsAfterEnd;
    private long _lastSendAt;
    private long _bytesReceived;
    private long _reads;
    private bool _hasInputEnded;
    private bool _hasInputGrown;
    private bool _hasOutputGrown;

    /// <param name="transport">The connection.</param>
    /// <param name="info">The client whose last-activity time is updated on each read and send.</param>
    /// <param name="counted">Counts the traffic for INFO.</param>
    /// <param name="options">The server's options.</param>
    /// <param name="readsAfterEnd">Whether to go on receiving after <see cref="Output"/> has ended the stream.</param>
    /// <param name="onOutOfMemory">Called if a reply cannot be queued. The connection then ends.</param>
    public ClientSocket(Transport transport, ClientInfo info, ClientCounters.Contribution counted,
        ServerOptions options, Func<bool> readsAfterEnd, Action onOutOfMemory)
    {
        _readsAfterEnd = readsAfterEnd;
        Transport = transport;
        _input = transport.Reader;
        _info = info;
        _counted = counted;
        _options = options;
        Output = new SendQueue(this, exception =>
        {
            if (exception is OutOfMemoryException)
                onOutOfMemory();

            transport.Shutdown();
        });
    }

    public Transport Transport { get; }

    public SendQueue Output { get; }

    /// <summary>
    /// Checks whether there is memory for the TLS buffers to grow. It is called at the first long message in each
    /// direction. If it returns false, the connection ends.
    /// </summary>
    public Func<bool>? MayGrow { get; set; }

    /// <summary>The bytes received and not yet parsed.</summary>
    public ReadOnlyMemory<byte> Unread => _input.Unread;

    /// <summary>The length of <see cref="Unread"/>.</summary>
    public int Length => _input.Length;

    /// <summary>The memory held for input, in bytes.</summary>
    public int Capacity => _input.Capacity;

    /// <summary>The total bytes received. Thread-safe.</summary>
    public long BytesReceived => Volatile.Read(ref _bytesReceived);

    /// <summary>The total number of reads. Thread-safe.</summary>
    public long Reads => Volatile.Read(ref _reads);

    /// <summary>For how many milliseconds the client has taken none of its queued replies.</summary>
    public long OutputStalledFor => Output.QueuedBytes > 0 ? Platform.TickCount - Volatile.Read(ref _lastSendAt) : 0;

    /// <summary>Marks bytes as parsed. Their memory stays valid until the next receive.</summary>
    public void Consume(int consumed) => _input.Consume(consumed);

    /// <summary>Discards the unparsed bytes.</summary>
    public void Clear() => _input.Consume(_input.Length);

    /// <inheritdoc cref="TransportReader.YieldIfBusyAsync"/>
    public ValueTask YieldIfBusyAsync() => _input.YieldIfBusyAsync();

    /// <summary>
    /// Waits for input, and returns the number of bytes received. The two steps are separate because an async method
    /// that did both would add a state machine to every request.
    /// </summary>
    /// <param name="needed">The minimum length of the incomplete request.</param>
    public ValueTask<int> ReceiveAsync(int needed) => _input.ReceiveAsync(needed);

    /// <summary>Appends the received bytes to <see cref="Unread"/>; false at the end of the input.</summary>
    public bool TryAppendReceived(int received)
    {
        OnActive(Platform.TickCount);
        _counted.CountRead(received);
        _bytesReceived += received;
        _reads++;
        _hasInputEnded |= received == 0;
        bool hasMore = _input.Accept(received);
        if (!TryReserveTlsMemory(received, ref _hasInputGrown))
            throw NoMemory();
        return hasMore;
    }

    /// <summary>
    /// Waits until <paramref name="ended"/> completes or input arrives. Reading while requests are in progress detects
    /// a disconnect early. At <paramref name="limit"/> unparsed bytes it stops reading, which applies backpressure. It
    /// then returns after a short time, so that the caller can reconsider. Returns false at the end of the input.
    /// </summary>
    public async ValueTask<bool> ReadAheadUntilAsync(Task ended, int needed, long limit)
    {
        bool mayRead = !_hasInputEnded && Length < limit;
        // A read that an earlier call began is still awaited, even at the limit.
        Task? reading = mayRead || _input.IsReadingAhead ? _input.ReadAhead(needed) : null;
        // The await below will release the thread, so restart the clock that YieldIfBusyAsync checks.
        if (!ended.IsCompleted && reading is not { IsCompleted: true })
            _input.ResetTimeSlice();

        if (reading is null)
        {
            await ended.WaitAsync(PollInterval, Platform.Time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return true;
        }

        if (await Task.WhenAny(ended, reading).ConfigureAwait(false) == ended)
        {
            await ended.ConfigureAwait(false);
            return true;
        }

        return TryAppendReceived(await ReceiveAsync(needed).ConfigureAwait(false));
    }

    /// <summary>Sends the queued replies, and completes when they are sent or the connection has failed.</summary>
    public Task FlushAsync()
    {
        Output.Flush();
        return Output.WaitUntilEmptyAsync();
    }

    /// <summary>
    /// Discards the queued replies and shuts the socket down, which makes the connection's loop close it. Thread-safe.
    /// </summary>
    public void Abort()
    {
        Output.Close();
        Transport.Shutdown();
    }

    /// <summary>Closes the connection after its last read.</summary>
    /// <param name="isGraceful">Whether the client must see the end of the stream rather than a reset.</param>
    public void Close(bool isGraceful)
    {
        if (isGraceful)
            Transport.Shutdown();

        Transport.Close();
        _input.Complete();
    }

    void ISendTarget.Shutdown()
    {
        if (_readsAfterEnd())
            Transport.ShutdownSend();
        else
            Transport.Shutdown();
    }

    ValueTask ISendTarget.SendAsync(ReadOnlyMemory<byte> bytes)
    {
        if (!TryReserveTlsMemory(bytes.Length, ref _hasOutputGrown))
            return ValueTask.FromException(NoMemory());

        OnSendProgress();
        _counted.CountWrite(bytes.Length);
        return bytes.Length > PieceBytes && _options.ClientTimeout > TimeSpan.Zero
            ? SendInPiecesAsync(bytes) : Transport.SendAsync(bytes);
    }

    private static IOException NoMemory() => new("there is no memory left for the connection");

    /// <summary>Calls MayGrow at the first long message in one direction. Returns false if it refuses.</summary>
    private bool TryReserveTlsMemory(int length, ref bool hasGrown)
    {
        if (length <= ShortMessageBytes || hasGrown || MayGrow is null)
            return true;

        hasGrown = true;
        return MayGrow();
    }

    private async ValueTask SendInPiecesAsync(ReadOnlyMemory<byte> bytes)
    {
        for (int sent = 0; sent < bytes.Length; sent += PieceBytes)
        {
            await Transport.SendAsync(bytes[sent..Math.Min(bytes.Length, sent + PieceBytes)]).ConfigureAwait(false);
            OnSendProgress();
        }
    }

    private void OnSendProgress()
    {
        long now = Platform.TickCount;
        OnActive(now);
        Volatile.Write(ref _lastSendAt, now);
    }

    private void OnActive(long now)
    {
        _info.LastActiveAt = now;
        _counted.OnActive(now);
    }
}
