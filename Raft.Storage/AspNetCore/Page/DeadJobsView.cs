using Raft.Storage.Store;
using static Raft.Storage.AspNetCore.PageHtml;

namespace Raft.Storage.AspNetCore;

/// <summary>The view of a queue's dead jobs.</summary>
internal static class DeadJobsView
{
    private const int MaxShownLength = 2000;

    public static void Add(PageHtml html, RaftTransaction tx, string queue, string? from, bool allowsWrites)
    {
        DeadJobRow[] jobs = [.. QueueInspection.DeadJobs(tx, queue, from).Take(RowViews.PageSize + 1)];
        html.Add($"<h1>Dead jobs of {Excerpt(queue)}</h1>");
        if (jobs.Length == 0)
            html.Add($"<p>There are none.</p>");

        foreach (DeadJobRow job in jobs.Take(RowViews.PageSize))
        {
            RaftRow body = new(new StoreItem(queue, job.Id, job.Body ?? []), tx.Tables.Codecs.AreJson);
            html.Add($"""
                <article><h2><code>{Excerpt(job.Id)}</code></h2>
                <small>Attempts: {job.Attempts}. The last one failed at {job.FailedAt}.</small>
                <pre>{RowViews.Preview(body, MaxShownLength)}</pre>
                <pre class="problem">{job.Error[..Math.Min(job.Error.Length, MaxShownLength)]}</pre>
                """);
            if (allowsWrites)
            {
                html.Add($"""
                    <form method="post"><input type="hidden" name="job" value="{job.Id}">
                    <button name="action" value="retry">Retry</button>
                    <button name="action" value="discard">Discard</button></form>
                    """);
            }

            html.Add($"</article>");
        }

        if (jobs.Length > RowViews.PageSize)
            html.Add($"""<p><a href="{LinkTo(("queue", queue), ("from", jobs[^1].Id))}">More jobs</a></p>""");
    }
}
