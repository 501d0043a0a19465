using System.IO.Pipelines;
using System.Runtime.CompilerServices;

namespace Raft.Storage.Links;

/// <summary>
/// A connection over an <see cref="IDuplexPipe"/> from the application's own <see cref="RaftTransport"/>.
/// </summary>
/// <remarks>
/// Completing a pipe recycles its memory. But one thread may close the transport while another thread still uses that
/// memory to send or parse. So <see cref="Close"/> only cancels the pending operations, and each direction is completed
/// only after the pending send or the reader has finished. Whatever the pipe throws becomes an
/// <see cref="IOException"/>, like the failure of a socket.
/// </remarks>
internal sealed class PipeTransport(IDuplexPipe pipe) : Transport
{
    private readonly Lock _lock = new();
    private readonly Completion _writerDone = new();
    private readonly Completion _readerDone = new();
    private readonly Completion _released = new();
    private bool _isSending;
    private volatile bool _isClosed;

    public override PipeReader Input { get; } = pipe.Input;

    public override PipeWriter Output { get; } = pipe.Output;

    /// <summary>Completes when both directions of the pipe have been completed.</summary>
    public Task Released => _released.Task;

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    public override async ValueTask SendAsync(ReadOnlyMemory<byte> bytes)
    {
        lock (_lock)
        {
            ObjectDisposedException.ThrowIf(_isClosed, this);
            _isSending = true;
        }

        try
        {
            await base.SendAsync(bytes).ConfigureAwait(false);
        }
        catch (Exception exception) when (exception is not IOException)
        {
            throw new IOException(exception.Message, exception);
        }
        finally
        {
            lock (_lock)
            {
                _isSending = false;
                if (_isClosed)
                    _writerDone.TrySetResult();
            }
        }
    }

    public override void Shutdown() => Close();

    public override void Close()
    {
        lock (_lock)
        {
            if (_isClosed)
                return;

            _isClosed = true;
            if (!_isSending)
                _writerDone.TrySetResult();
        }

        _ = ReleaseAsync();
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    internal override async ValueTask<ReadResult> ReadAsync()
    {
        ObjectDisposedException.ThrowIf(_isClosed, this);
        try
        {
            return await Input.ReadAsync().ConfigureAwait(false);
        }
        catch (Exception exception) when (exception is not IOException)
        {
            throw new IOException(exception.Message, exception);
        }
    }

    internal override void OnReaderCompleted() => _readerDone.TrySetResult();

    /// <summary>
    /// Runs a method of the pipe on the thread pool, because the pipe is the application's code and the caller of
    /// <see cref="Close"/> may hold a lock. A failure is ignored, so that the remaining steps still run.
    /// </summary>
    private static ConfiguredTaskAwaitable RunStep(Func<ValueTask> step) =>
        Platform.Run(() => step().AsTask()).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    private async Task ReleaseAsync()
    {
        await Platform.Run(Input.CancelPendingRead).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await Platform.Run(Output.CancelPendingFlush).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await _writerDone.Task.ConfigureAwait(false);
        await RunStep(() => Output.CompleteAsync());
        await _readerDone.Task.ConfigureAwait(false);
        await RunStep(() => Input.CompleteAsync());
        _released.SetResult();
    }
}
