namespace Raft.Storage.Node;

/// <summary>Keeps the program's continuations off the threads of the node.</summary>
/// <remarks>
/// An await continues on the thread that completes the task. If that is the socket loop and the program then blocks, as
/// it does to read its console, the node hears nothing more. A thread of the pool is no safer while it reads a
/// connection or runs a token's callbacks, so the continuation always gets a work item of its own.
/// </remarks>
internal static class CallerTasks
{
    /// <summary>Returns a task with the same outcome, which completes in a new work item of the thread pool.</summary>
    public static Task OnThreadPool(this Task task) => task.IsCompleted ? task : RelayAsync(task);

    /// <inheritdoc cref="OnThreadPool(Task)"/>
    public static async Task<T> OnThreadPool<T>(this Task<T> task)
    {
        await OnThreadPool((Task)task).ConfigureAwait(false);
        return await task.ConfigureAwait(false);
    }

    private static async Task RelayAsync(Task task)
    {
        await task.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await Platform.Yield();
        await task.ConfigureAwait(false); // has completed; only rethrows its failure
    }
}
