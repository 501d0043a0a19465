using System.Runtime.CompilerServices;
using System.Threading.Channels;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// The entry that fires a timer holds neither its name nor its serialized command, so subscribers get them through this
/// record.
/// </summary>
internal readonly record struct FiredTimer(string Name, byte[] Command);

/// <summary>Streams applied entries to the subscribers of <see cref="RaftNode{TResult}.Watch"/>.</summary>
/// <param name="maxPendingBytes">Payload bytes that a subscriber may lag behind.</param>
internal sealed class Watchers<TResult>(long maxPendingBytes = 256 * 1024 * 1024)
{
    private const int MaxPendingEntries = 100_000;

    private readonly long _maxPendingBytes = maxPendingBytes;
    private readonly Lock _lock = new();

    // A subscription that nobody enumerates is never disposed of. Subscriptions are therefore held weakly, so that the
    // garbage collector can end an abandoned one.
    private volatile WeakReference<Subscription>[] _subscriptions = [];

    // Strong references to the subscriptions that are being enumerated. A reader that awaits the next entry may be
    // reachable only through its subscription, and both would otherwise be collected.
    private readonly HashSet<Subscription> _enumerated = [];

    // The reason that was passed to Close; null until then.
    private string? _closed;

    public int Count => _subscriptions.Length;

    /// <summary>Subscribes to all entries that are applied from now on.</summary>
    public IAsyncEnumerable<AppliedEntry<TResult>> Add(CancellationToken cancellation) =>
        Add(static (applied, _) => applied, cancellation);

    /// <summary>Subscribes to all entries that are applied from now on.</summary>
    /// <param name="convert">Runs on the reader's thread, so it costs the apply loop nothing.</param>
    /// <param name="cancellation">Ends the subscription.</param>
    public IAsyncEnumerable<T> Add<T>(
        Func<AppliedEntry<TResult>, FiredTimer?, T> convert, CancellationToken cancellation)
    {
        Subscription subscription = new(this, cancellation);
        lock (_lock)
        {
            if (_closed is null)
                _subscriptions = [.. _subscriptions, subscription.Weak];
            else
                subscription.End(_closed);
        }

        subscription.ObserveCancellation();

        // The subscription has the caller's token already. None is a placeholder, which [EnumeratorCancellation]
        // replaces with the token that the reader passes to WithCancellation.
        return subscription.ReadAllAsync(convert, CancellationToken.None);
    }

    /// <summary>Publishes an entry. Called on the apply loop.</summary>
    public void Publish(in LogEntry entry, TResult result, FiredTimer? timer = null)
    {
        WeakReference<Subscription>[] subscriptions = _subscriptions;
        if (subscriptions.Length == 0)
            return;

        // Copy the payload, because the log reuses its memory once the entry is applied.
        Item item = new(new(entry with { Payload = entry.Payload.ToArray() }, result), timer);
        foreach (WeakReference<Subscription> weak in subscriptions)
        {
            if (weak.TryGetTarget(out Subscription? subscription))
                subscription.Publish(item);
            else
                Remove(weak);
        }
    }

    /// <summary>Ends all current subscriptions. Called when they would otherwise miss entries.</summary>
    public void EndAll(string reason)
    {
        foreach (WeakReference<Subscription> weak in _subscriptions)
        {
            if (weak.TryGetTarget(out Subscription? subscription))
                subscription.End(reason);
        }
    }

    /// <summary>Ends all current and future subscriptions.</summary>
    public void Close(string reason)
    {
        lock (_lock)
            _closed ??= reason;

        EndAll(reason);
    }

    private void Remove(WeakReference<Subscription> weak)
    {
        lock (_lock)
        {
            _subscriptions = [.. _subscriptions.Where(other => other != weak)];
            if (weak.TryGetTarget(out Subscription? subscription))
                _enumerated.Remove(subscription);
        }
    }

    private readonly record struct Item(AppliedEntry<TResult> Applied, FiredTimer? Timer)
    {
        public int Length => Applied.Entry.Payload.Length + (Timer?.Command.Length ?? 0);
    }

    private sealed class Subscription
    {
        private readonly Channel<Item> _channel = Channel.CreateBounded<Item>(
            new BoundedChannelOptions(MaxPendingEntries) { AllowSynchronousContinuations = Platform.IsSimulated });

        private readonly Watchers<TResult> _owner;
        private readonly CancellationToken _cancellation;
        private CancellationTokenRegistration _registration;
        private long _pendingBytes;

        public Subscription(Watchers<TResult> owner, CancellationToken cancellation)
        {
            _owner = owner;
            _cancellation = cancellation;
            Weak = new WeakReference<Subscription>(this);
        }

        public WeakReference<Subscription> Weak { get; }

        /// <summary>
        /// Unsubscribes on cancellation. The callback holds only the weak reference, because a long-lived cancellation
        /// token would otherwise keep the subscription alive.
        /// </summary>
        public void ObserveCancellation()
        {
            Watchers<TResult> owner = _owner;
            WeakReference<Subscription> weak = Weak;
            _registration = _cancellation.Register(() => owner.Remove(weak));
        }

        public void Publish(in Item item)
        {
            int length = item.Length;
            // The limit applies to the backlog before this entry, so a single large entry always passes.
            long backlog = Interlocked.Add(ref _pendingBytes, length) - length;
            if (backlog > _owner._maxPendingBytes)
                End($"the reader is more than {_owner._maxPendingBytes} bytes behind");
            else if (!_channel.Writer.TryWrite(item))
                End($"the reader is {MaxPendingEntries} entries behind");
        }

        public void End(string reason)
        {
            _channel.Writer.TryComplete(new RaftWatchEndedException(reason));
            _registration.Unregister();
            _owner.Remove(Weak);
        }

        public async IAsyncEnumerable<T> ReadAllAsync<T>(
            Func<AppliedEntry<TResult>, FiredTimer?, T> convert,
            [EnumeratorCancellation] CancellationToken cancellationToken)
        {
            using CancellationTokenSource both =
                CancellationTokenSource.CreateLinkedTokenSource(_cancellation, cancellationToken);
            lock (_owner._lock)
            {
                if (_owner._subscriptions.Contains(Weak))
                    _owner._enumerated.Add(this);
            }

            try
            {
                await foreach (Item item in Platform.ReadAllAsync(_channel, both.Token).ConfigureAwait(false))
                {
                    Interlocked.Add(ref _pendingBytes, -item.Length);
                    yield return convert(item.Applied, item.Timer);
                }
            }
            finally
            {
                End("an earlier enumeration has ended the subscription");
                while (_channel.Reader.TryRead(out _))
                {
                    // Drain the channel to free the payloads, because the program may keep a reference to this
                    // subscription.
                }
            }
        }
    }
}
