namespace Raft.Storage;

/// <summary>Wakes all tasks that wait for the next change. It costs nothing while none waits. Thread-safe.</summary>
internal sealed class ChangeSignal
{
    private TaskCompletionSource? _next;

    /// <summary>
    /// Completes at the next <see cref="Notify"/>. Get it before reading the state, or a change is missed.
    /// </summary>
    public Task Next
    {
        get
        {
            TaskCompletionSource created = new(TaskCreationOptions.RunContinuationsAsynchronously);
            return (Interlocked.CompareExchange(ref _next, created, null) ?? created).Task;
        }
    }

    public void Notify() => Interlocked.Exchange(ref _next, null)?.SetResult();
}
