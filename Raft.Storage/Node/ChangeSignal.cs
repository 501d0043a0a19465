namespace Raft.Storage.Node;

/// <summary>Wakes all tasks that wait for the next change. It costs nothing while none waits. Thread-safe.</summary>
internal sealed class ChangeSignal
{
    private Completion? _next;

    /// <summary>
    /// Completes at the next <see cref="Notify"/>. Get this task before reading the state that you watch; otherwise a
    /// change between the two steps is missed.
    /// </summary>
    public Task Next
    {
        get
        {
            Completion created = new();
            return (Interlocked.CompareExchange(ref _next, created, null) ?? created).Task;
        }
    }

    public void Notify() => Interlocked.Exchange(ref _next, null)?.SetResult();
}
