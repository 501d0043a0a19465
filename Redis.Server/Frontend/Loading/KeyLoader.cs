using System.Collections.Concurrent;
using System.Runtime.ExceptionServices;

namespace Redis.Server.Frontend.Loading;

/// <summary>
/// Speeds up loading an RDB file: inserts the keys, in order, on a separate thread while the caller parses the next
/// keys. Inserting a key takes about as long as parsing it, so the two overlap well.
/// </summary>
internal sealed class KeyLoader : IKeyLoader
{
    private const int BatchSize = 256;
    private const int Batches = 8;

    private readonly BlockingCollection<Batch> _full = new(Batches);
    private readonly ConcurrentBag<Batch> _empty = [];
    private readonly Thread _thread;
    private Batch _batch = new();
    private volatile Exception? _failure;

    public KeyLoader()
    {
        _thread = new Thread(Run) { Name = "key loader", IsBackground = true };
        _thread.Start();
    }

    public void Add(Keyspace keyspace, byte[] key, in RedisValue value, long expiry, int usage)
    {
        _batch.Keys[_batch.Count++] = new LoadedKey(keyspace, key, value, expiry, usage);
        if (_batch.Count == BatchSize)
            Send();
    }

    public void Finish()
    {
        Send();
        End();
        ThrowFailure();
    }

    /// <summary>Stops the thread. The keyspaces are complete only after <see cref="Finish"/>.</summary>
    public void Dispose()
    {
        End();
        _full.Dispose();
    }

    private void ThrowFailure()
    {
        if (_failure is { } failure)
            ExceptionDispatchInfo.Throw(failure);
    }

    private void Send()
    {
        ThrowFailure();
        _full.Add(_batch);
        _batch = _empty.TryTake(out Batch? used) ? used : new Batch();
    }

    private void End()
    {
        if (!_full.IsAddingCompleted)
            _full.CompleteAdding();
        _thread.Join();
    }

    private void Run()
    {
        foreach (Batch batch in _full.GetConsumingEnumerable())
        {
            // After a failure, keep draining the queue so that the producer never blocks.
            try
            {
                for (int i = 0; i < batch.Count && _failure is null; i++)
                    Load(batch.Keys[i]);
            }
            catch (Exception exception)
            {
                _failure = exception; // rethrown on the producer's thread
            }

            batch.Keys.AsSpan(0, batch.Count).Clear();
            batch.Count = 0;
            _empty.Add(batch);
        }
    }

    private static void Load(in LoadedKey key)
    {
        if (!key.Keyspace.TryLoad(key.Name, key.Value, key.Expiry, key.Usage))
            throw RdbReader.DuplicateKeyError(key.Name, key.Keyspace.Number);
    }

    private readonly record struct LoadedKey(Keyspace Keyspace, byte[] Name, RedisValue Value, long Expiry, int Usage);

    private sealed class Batch
    {
        public LoadedKey[] Keys { get; } = new LoadedKey[BatchSize];

        public int Count { get; set; }
    }
}
