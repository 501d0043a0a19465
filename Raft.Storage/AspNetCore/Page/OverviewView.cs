using Raft.Core;
using Raft.Storage.Store;
using static Raft.Storage.AspNetCore.PageHtml;

namespace Raft.Storage.AspNetCore;

/// <summary>The first view of the page: the members, tables, indexes, queues and hot keys.</summary>
internal static class OverviewView
{
    private const int PageSize = 100;

    public static void AddMembers(PageHtml html, RaftNode<long> node)
    {
        if (node.StateMachineWarning is { } warning)
            html.Add($"""<p class="problem">{warning}</p>""");

        RaftStatus? status = node.Status;
        html.Add($"<h2>Members</h2><table><tr><th>node<th>role");
        foreach (Member member in status?.Configuration.Members ?? [])
        {
            string note = member.Id == status!.NodeId ? "this node"
                : status.Peers.FirstOrDefault(peer => peer.Id == member.Id) is { } peer ? ProgressOf(peer)
                : "";
            html.Add($"<tr><td>Node {member.Id}<br><small>{member.Address}</small>");
            html.Add($"<td>{RoleOf(member, status)}<br><small>{note}</small>");
        }

        html.Add($"</table>");
        if (status is not { Leader: not 0 })
            html.Add($"""<p class="problem">This node knows no leader.</p>""");
    }

    public static void AddTablesAndQueues(PageHtml html, RaftTransaction tx, string? fromTable, string? fromQueue)
    {
        RaftTableInfo[] tables = PageOf(tx.GetTables(), table => table.Name, fromTable, out string? nextTable);
        html.Add($"""<h2>Tables</h2><table><tr><th>table<th class="number">rows<th class="number">bytes""");
        foreach (RaftTableInfo table in tables)
        {
            html.Add($"""<tr><td><a href="{LinkTo(("table", table.Name))}">{RowViews.NameOf(table.Name)}</a>""");
            html.Add($"""<td class="number">{table.Rows:N0}<td class="number">{table.Bytes:N0}""");
        }

        StoredTable[] own = [.. tx.State.Tables.Where(table => table.Name.Contains('\0'))];
        html.Add($"""
            <tr><td><small>queues, locks, requests, cache and key ring</small>
            <td class="number">{own.Sum(table => table.LiveRows):N0}
            <td class="number">{own.Sum(table => table.Bytes):N0}</table>
            """);
        if (nextTable is not null)
            html.Add($"""<p><a href="{LinkTo(("tables", nextTable))}">More tables</a></p>""");

        AddIndexes(html, tables);
        AddQueues(html, PageOf(QueueInspection.List(tx), queue => queue.Name, fromQueue, out string? nextQueue));
        if (nextQueue is not null)
            html.Add($"""<p><a href="{LinkTo(("queues", nextQueue))}">More queues</a></p>""");
    }

    public static void AddHotKeys(PageHtml html, TurnClaim[] claims)
    {
        html.Add($"<h2>Hot keys</h2>");
        if (claims.Length == 0)
        {
            html.Add($"<p>No writers wait for a turn at the moment.</p>");
            return;
        }

        html.Add($"<table><tr><th>table<th>key");
        if (Array.Exists(claims, claim => claim.Keys.IsEverything))
            html.Add($"<tr><td>all tables<td>all keys");

        foreach (KeyRange range in claims.SelectMany(claim => claim.Keys.Ranges).Distinct().Take(PageSize))
            html.Add($"<tr><td>{RowViews.NameOf(range.Table.Replace('\0', ' '))}<td>{KeysOf(range)}");

        html.Add($"</table>");
    }

    private static void AddIndexes(PageHtml html, RaftTableInfo[] tables)
    {
        if (Array.TrueForAll(tables, table => table.Indexes.Count == 0))
            return;

        html.Add($"""<h2>Indexes</h2><table><tr><th>table<th>index<th>state<th class="number">entries""");
        foreach (RaftTableInfo table in tables)
        {
            foreach (RaftIndexInfo index in table.Indexes)
            {
                html.Add($"<tr><td>{RowViews.NameOf(table.Name)}<td>{Excerpt(index.Name)}<td>");
                if (index.Problem is not null)
                    html.Add($"""<span class="problem">{Excerpt(index.Problem, 1000)}</span>""");
                else
                    html.Add($"{(index.IsFilled ? "filled" : "not filled")}");

                if (index.DirtyRows > 0)
                    html.Add($"<small>{index.DirtyRows:N0} rows to update</small>");

                html.Add($"""<td class="number">{index.Entries:N0}""");
            }
        }

        html.Add($"</table>");
    }

    private static void AddQueues(PageHtml html, QueueSummary[] queues)
    {
        if (queues.Length == 0)
            return;

        html.Add($"""<h2>Queues</h2><table><tr><th>queue<th class="number">jobs<th class="number">dead jobs""");
        foreach (QueueSummary queue in queues)
        {
            html.Add($"""
                <tr><td><a href="{LinkTo(("queue", queue.Name))}">{Excerpt(queue.Name)}</a>
                <td class="number">{queue.Jobs:N0}
                <td class="number {(queue.DeadJobs > 0 ? "problem" : "")}">{queue.DeadJobs:N0}
                """);
        }

        html.Add($"</table>");
    }

    private static T[] PageOf<T>(IEnumerable<T> all, Func<T, string> nameOf, string? from, out string? next)
    {
        T[] items =
        [
            .. all.Where(item => string.CompareOrdinal(nameOf(item), from) >= 0)
                .OrderBy(nameOf, StringComparer.Ordinal).Take(PageSize + 1),
        ];
        next = items.Length > PageSize ? nameOf(items[PageSize]) : null;
        return [.. items.Take(PageSize)];
    }

    private static string RoleOf(Member member, RaftStatus status) =>
        member.Id == status.Leader ? "leader"
        : member.Role == MemberRole.Witness ? "witness"
        : member.IsVoter ? "follower"
        : "learner";

    // Only a leader knows this of the others.
    private static string ProgressOf(PeerStatus peer) =>
        $"{peer.LagEntries} entries behind, answered {(long)peer.Silence.TotalSeconds} s ago";

    // The keys of the library's tables include the ids of sessions.
    private static string KeysOf(KeyRange range) =>
        range.Table.Contains('\0') ? "not shown"
        : range.IsOneKey ? Excerpt(range.From)
        : range is { From: "", To: null } ? "all keys"
        : $"from {Excerpt(range.From)} to {Excerpt(range.To ?? "the end")}";
}
