using System.Text.Json;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Modules.Monitoring;

/// <summary>
/// Asks the members of the cluster what they tell of themselves, while somebody looks at the page: at most once a
/// second, however many look. Of a node that does not answer it keeps the latest.
/// </summary>
internal sealed class Heard(ClientServices services, Func<IReadOnlyList<SlowLogEntry>, NodeReport> ownReport)
{
    /// <summary>What is said of a member to which this node has no connection.</summary>
    public const string Gone = "does not answer";

    private const string Busy = "is busy: no answer in time";
    private const string Earlier = "runs an earlier release, which has no figures for this page";

    private static readonly IReadOnlyList<string> Question = ["RAFT.NODE", "REPORT"];
    private static readonly TimeSpan Freshness = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(2);

    private readonly Lock _lock = new();
    private readonly Dictionary<int, (NodeReport Report, long At, double ClockAhead)> _latest = [];
    private Task<ClusterReport>? _asking;
    private long _askedAt;

    private NodeIdentity Self => services.Host.Self;

    /// <summary>What all members told, at most a second ago.</summary>
    public Task<ClusterReport> ReportAsync()
    {
        lock (_lock)
        {
            bool isFresh = Environment.TickCount64 - _askedAt < Freshness.TotalMilliseconds;
            if (_asking is null || (_asking.IsCompleted && !isFresh))
            {
                _askedAt = Environment.TickCount64;
                _asking = AskAsync();
            }

            return _asking;
        }
    }

    private async Task<ClusterReport> AskAsync()
    {
        GroupView group = services.Host.Group;
        IReadOnlyList<Raft.Core.Member> members = group.LeaderFirst.Count > 0 ? group.LeaderFirst
            : [new Raft.Core.Member(Self.NodeId, IsVoter: false, $"port {services.Options.AdvertisedPort}")];
        MemberReport[] reports = await Task.WhenAll(members.OrderBy(member => member.Id).Select(AskAsync))
            .ConfigureAwait(false);
        return ClusterReport.Of(Self.NodeId, Self.ClusterId, reports, Self.ClusterId.Length == 0 ? []
            : ClusterReport.GroupsOf(services.Topology, Self.ClusterId, [.. members.Select(member => member.Address)]));
    }

    private async Task<MemberReport> AskAsync(Raft.Core.Member member)
    {
        long asked = Environment.TickCount64;
        (NodeReport? report, string trouble) = member.Id == Self.NodeId
            ? await AskSelfAsync().ConfigureAwait(false) : await AskOtherAsync(member).ConfigureAwait(false);
        long now = Environment.TickCount64;
        lock (_lock)
        {
            if (report is not null)
            {
                double halfway = RaftClock.Now + services.Options.Raft.Failures.ClockOffset - ((now - asked) / 2.0);
                _latest[member.Id] = (report, now, (report.Time - halfway) / 1000);
            }

            bool isKnown = _latest.TryGetValue(member.Id, out (NodeReport Report, long At, double ClockAhead) latest);
            string role = member.IsVoter ? "voter" : member.Role == MemberRole.Learner ? "learner" : "joining";
            return new MemberReport(member.Id, member.Address, role, trouble, isKnown ? (now - latest.At) / 1000.0 : 0,
                latest.ClockAhead, isKnown ? latest.Report : null, null);
        }
    }

    /// <summary>This node's figures; its slow commands only while it is not busy with one.</summary>
    private async Task<(NodeReport? Report, string Trouble)> AskSelfAsync()
    {
        TaskCompletionSource<SlowLogEntry[]> slow = new(TaskCreationOptions.RunContinuationsAsynchronously);
        services.Host.Application.Post(() => slow.SetResult([.. services.Meter.SlowLog.Entries]));
        Task first = await Task.WhenAny(slow.Task, Task.Delay(Limit)).ConfigureAwait(false);
        return (ownReport(first == slow.Task ? await slow.Task.ConfigureAwait(false) : []), "");
    }

    private async Task<(NodeReport? Report, string Trouble)> AskOtherAsync(Raft.Core.Member member)
    {
        if (services.Host.Mesh.LinkTo(member.Id) is not { IsConnected: true } link)
            return (null, Gone);

        if (link.Version < GroupVersion.Reports)
            return (null, Earlier);

        using CancellationTokenSource limit = new(Limit);
        try
        {
            RespReply reply = await services.Host.NodeClient.AskAsync(member.Address, Question, limit.Token)
                .ConfigureAwait(false);
            if (reply.IsError)
                return (null, $"answers: {reply.Text}");

            NodeReport report = JsonSerializer.Deserialize(reply.Text, ReportJson.Default.NodeReport)!;
            return report.Id == member.Id && report.Cluster == Self.ClusterId
                ? (report, "") : (null, "is not the one that answers at its address");
        }
        catch (IOException)
        {
            return (null, limit.IsCancellationRequested ? Busy : Gone);
        }
        catch (JsonException exception)
        {
            return (null, $"tells what this node cannot read: {exception.Message}");
        }
    }
}
