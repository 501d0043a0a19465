namespace Raft.Storage.LowLevel;

/// <summary>The part of <see cref="IDriverHost{TWaiter}"/> that does not depend on how requests are represented.</summary>
internal interface IReplicaHost
{
    /// <summary>The longest time until the next tick. Read by the clock's thread after each tick.</summary>
    TimeSpan TickInterval => TimeSpan.FromMilliseconds(25);

    /// <summary>
    /// Called when the log cannot be written any more, after a leader has stepped down. By default the replica fails.
    /// </summary>
    void OnLogFailed(Exception exception) => Fail(exception);

    /// <summary>
    /// Called on any thread, possibly within a step, when the replica cannot continue. The program must dispose of it.
    /// </summary>
    void Fail(Exception exception);
}
