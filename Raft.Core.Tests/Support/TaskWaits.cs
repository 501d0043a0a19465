namespace Raft.Core.Tests.Harness;

internal static class TaskWaits
{
    /// <summary>Waits for a task on the wall clock. It does not throw, so await the task for its outcome.</summary>
    public static async Task<bool> EndsWithinAsync(this Task task, TimeSpan limit)
    {
        await task.WaitAsync(limit).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return task.IsCompleted;
    }
}
