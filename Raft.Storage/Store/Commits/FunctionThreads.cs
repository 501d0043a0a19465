namespace Raft.Storage.Store;

/// <summary>
/// Keeps the program's slow functions from occupying the thread pool, on which commits complete. Thread-safe.
/// </summary>
/// <remarks>
/// Nothing tells beforehand whether a read will take long, and a change of threads would double the cost of a short
/// one. So reads may occupy half of the pool's first threads, and only further ones get threads of their own.
/// </remarks>
internal static class FunctionThreads
{
    // A few microseconds, which is about what a change of threads costs.
    private const int MaxSpins = 6;

    private static readonly int MaxInPool = Environment.ProcessorCount / 2;

    private static readonly SharedThreads Threads =
        new("raft functions", Environment.ProcessorCount) { MaxRunning = 8 * Environment.ProcessorCount };

    private static int _inPool;
    private static volatile bool _isCongested; // a wait has failed, and no function has left the pool since

    /// <summary>Whether a function may run on this thread. If so, <see cref="ExitPool"/> must follow.</summary>
    public static bool TryEnterPool()
    {
        if (Platform.IsSimulated)
            return true; // simulations share the process, and must not affect each other

        for (SpinWait spin = default; ; spin.SpinOnce(sleep1Threshold: -1))
        {
            int inPool = Volatile.Read(ref _inPool);
            if (inPool < MaxInPool && Interlocked.CompareExchange(ref _inPool, inPool + 1, inPool) == inPool)
                return true;

            if (inPool >= MaxInPool && (_isCongested || spin.Count >= MaxSpins))
            {
                _isCongested = true;
                return false;
            }
        }
    }

    public static void ExitPool()
    {
        if (Platform.IsSimulated)
            return;

        Interlocked.Decrement(ref _inPool);
        _isCongested = false;
    }

    public static void Post(Action work) => Threads.Post(work);

    /// <summary>Runs work outside the pool, with the caller's ambient values, and returns to the pool.</summary>
    public static Task<T> RunAsync<T>(Func<T> work)
    {
        Completion<T> result = new();
        ExecutionContext? context = ExecutionContext.Capture();
        Post(context is null ? Run : () => ExecutionContext.Run(context, _ => Run(), null));
        return result.Task;

        void Run()
        {
            try
            {
                result.SetResult(work());
            }
            catch (Exception exception)
            {
                result.SetException(exception);
            }
        }
    }
}
