namespace Raft.Storage.LowLevel;

/// <summary>
/// A <see cref="TaskCompletionSource"/> whose continuations never run on the completing thread, because that thread may
/// hold a lock. They run on the thread pool or, in a simulation test, on the simulator's scheduler.
/// </summary>
internal sealed class Completion() : TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously)
{
    /// <summary>The task that this source completes.</summary>
    public new Task Task => Platform.Simulation?.Intercept(base.Task) ?? base.Task;
}

/// <inheritdoc cref="Completion"/>
internal sealed class Completion<T>() : TaskCompletionSource<T>(TaskCreationOptions.RunContinuationsAsynchronously)
{
    /// <summary>The task that this source completes.</summary>
    public new Task<T> Task => Platform.Simulation?.Intercept(base.Task) ?? base.Task;
}
