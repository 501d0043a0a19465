namespace Raft.Storage;

/// <summary>
/// A <see cref="TaskCompletionSource"/> whose continuations never run on the thread that completes it, which may hold a
/// lock. They run on the thread pool, or where the simulator schedules them.
/// </summary>
internal sealed class Completion() : TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously)
{
    public new Task Task => Platform.Simulation?.Intercept(base.Task) ?? base.Task;
}

/// <inheritdoc cref="Completion"/>
internal sealed class Completion<T>() : TaskCompletionSource<T>(TaskCreationOptions.RunContinuationsAsynchronously)
{
    public new Task<T> Task => Platform.Simulation?.Intercept(base.Task) ?? base.Task;
}
