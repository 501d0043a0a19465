using System.Diagnostics;
using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>Counts and traces what one worker does with the jobs of its queue.</summary>
internal sealed class JobMeter(NodeMeter meter, string queue)
{
    public Action OnCompleted { get; } =
        meter.AddCounter("raft.jobs.completed", "Jobs that were completed.", Tag(queue));

    public Action OnFailed { get; } =
        meter.AddCounter("raft.jobs.failed", "Attempts that have thrown, or whose lease has lapsed.", Tag(queue));

    public Action OnDead { get; } =
        meter.AddCounter("raft.jobs.dead", "Jobs whose last attempt has failed.", Tag(queue));

    public Action OnPostponed { get; } =
        meter.AddCounter("raft.jobs.postponed", "How often this build could not read a job's value.", Tag(queue));

    public Action<TimeSpan> OnHandled { get; } =
        meter.AddHistogram("raft.job.duration", "How long the handlers of jobs took.", Tag(queue));

    /// <summary>The meter returns the same instrument each time.</summary>
    public static void OnLeaseLost(NodeMeter meter) =>
        meter.AddCounter("raft.leases.lost", "Jobs and locks that this node has lost while it worked.")();

    /// <summary>Begins the span of an attempt, in the trace that has enqueued the job.</summary>
    public Activity? Begin(JobAttempt attempt, string trace) =>
        meter.StartActivity("raft.job", ActivityKind.Consumer, parentId: trace.Length == 0 ? null : trace)
            ?.SetTag(Tag(queue).Key, queue).SetTag("raft.job.id", attempt.Id)
            .SetTag("raft.job.attempt", attempt.Number);

    private static KeyValuePair<string, object?> Tag(string queue) => new("raft.queue", queue);
}
