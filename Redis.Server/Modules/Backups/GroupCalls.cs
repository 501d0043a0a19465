namespace Redis.Server.Modules.Backups;

/// <summary>Makes a blocking call to all groups at the same time, each on a thread of its own.</summary>
internal static class GroupCalls
{
    public const string ThreadName = "group call";

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(200);

    /// <summary>Waits for all calls. Returns their results in order, or throws the first one's failure.</summary>
    /// <param name="groups">The groups.</param>
    /// <param name="call">Must have a deadline of its own.</param>
    /// <param name="whileWaiting">Called periodically until all calls have ended.</param>
    public static TResult[] Run<TGroup, TResult>(
        IEnumerable<TGroup> groups, Func<TGroup, TResult> call, Action? whileWaiting = null)
    {
        Task<TResult[]> all = Task.WhenAll(groups.Select(Start));
        while (!Platform.TryWait(all, PollInterval))
            whileWaiting?.Invoke();

        return all.GetAwaiter().GetResult();

        Task<TResult> Start(TGroup group)
        {
            TaskCompletionSource<TResult> result = new();
            _ = BackgroundThread.Start(ThreadName, () =>
            {
                try
                {
                    result.SetResult(call(group));
                }
                catch (Exception exception)
                {
                    result.SetException(exception);
                }
            });
            return result.Task;
        }
    }
}
