using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// A full copy of another server on its way: entries bring the pieces of its RDB file, and a thread makes keys of them
/// in databases beside the cluster's own, which stays as it is until the copy is whole.
/// </summary>
internal sealed class IncomingCopy : IDisposable
{
    // More than that waits where it comes from. Some more is on its way then; a node that is behind the leader lets it
    // wait in the log. A small heap has no room for that much beside two sets of data.
    private static readonly long MostWaiting =
        Math.Clamp(GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 64, 1024 * 1024, 32 * 1024 * 1024);

    private readonly PieceStream _pieces = new();
    private readonly CancellationTokenSource _stop = new();
    private readonly RdbReader _reader;
    private readonly BackgroundThread _thread;
    private volatile Exception? _failure;

    /// <param name="options">Those as of the entry: they decide how values are stored.</param>
    /// <param name="now">Cluster time.</param>
    /// <param name="groupVersion">What all members understand.</param>
    public IncomingCopy(DataOptions options, long now, int groupVersion)
    {
        Databases = new Databases { Now = now };
        _reader = new RdbReader(_pieces, options)
        {
            Loader = static () => new KeyLoader(),
            DatabaseLimit = groupVersion >= GroupVersion.SourceDecides ? int.MaxValue : options.Databases,
            GroupVersion = groupVersion,
        };
        _thread = BackgroundThread.Start("incoming copy", Load);
    }

    /// <summary>Of use after <see cref="Complete"/>.</summary>
    public Databases Databases { get; }

    /// <summary>What there is besides keys. Of use after <see cref="Complete"/>.</summary>
    public RdbExtras Extras => _reader.Extras;

    /// <summary>Keys read so far. Any thread.</summary>
    public long Keys => _reader.KeysRead;

    /// <summary>Whether keys are made more slowly than pieces come. Any thread.</summary>
    public bool IsFull => _pieces.Waiting > MostWaiting;

    /// <summary>
    /// What the copy has that this server does not, or that is wrong with it; null while all is well. Any thread.
    /// </summary>
    public string? Refusal => (_failure as RdbFormatException)?.Message;

    /// <summary>The next bytes of the file. Waits where their keys are made far more slowly than they come.</summary>
    public void Add(ReadOnlySpan<byte> piece) => _pieces.Add(piece.ToArray(), 2 * MostWaiting);

    /// <summary>Waits until the keys of all pieces are made. Answers null, or what is in the way.</summary>
    public string? Complete()
    {
        _pieces.End();
        _thread.Join();
        return _failure is null or RdbFormatException ? Refusal
            : throw new InvalidOperationException("The copy could not be loaded", _failure);
    }

    /// <summary>Nobody wants it any more.</summary>
    public void Dispose()
    {
        _stop.Cancel();
        _pieces.Abandon();
    }

    private void Load()
    {
        try
        {
            _reader.Load(Databases, _stop.Token);
        }
        catch (Exception exception)
        {
            _failure = exception; // told to who waits for the copy
        }
        finally
        {
            _pieces.Abandon();
        }
    }
}
