namespace Raft.Storage;

/// <summary>A job whose attempts have all failed. It stays until it is retried or discarded.</summary>
/// <typeparam name="T">The type of the queue's values.</typeparam>
/// <param name="Id">The job's id.</param>
/// <param name="Value">A copy of the value that was enqueued.</param>
/// <param name="Attempts">The number of its attempts.</param>
/// <param name="Error">Why the last one failed. The log of its node has the whole exception.</param>
/// <param name="FailedAt">When that was.</param>
public sealed record RaftDeadJob<T>(string Id, T Value, int Attempts, string Error, DateTimeOffset FailedAt);
