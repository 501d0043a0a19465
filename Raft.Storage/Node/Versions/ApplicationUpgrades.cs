using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>A node's part in raising the application version. Methods are called under the consensus lock.</summary>
/// <remarks>
/// Each node offers the newest version that its build can apply. Once all members with data offer a version and have
/// replayed their logs, the leader appends an entry that makes it active. A node that starts with a new offer defers
/// its calls (reads and proposals), so that they see the new version. It releases them early if it turns out that it
/// will not raise the version soon.
/// </remarks>
/// <param name="member">This node.</param>
/// <param name="ownOffer">This node's offer; 0 if the program uses no versions.</param>
internal sealed class ApplicationUpgrades(NodeMember member, int ownOffer)
{
    /// <summary>Decides when this node, as the leader, raises the version. Set before the node starts.</summary>
    public VersionCoordinator? Coordinator { get; set; }

    /// <summary>Removes the entries of old versions. Set before the node starts.</summary>
    public VersionRetirement? Retirement { get; set; }

    public bool DefersProposals => Coordinator is { DefersProposals: true };

    public bool DefersReads => Coordinator is { DefersCalls: true } && !member.IsBootstrapping;

    /// <summary>Reports this node's versions to the members, and raises the cluster's if it can.</summary>
    public void ReportAndRaiseVersion(RaftServer server)
    {
        Coordinator?.Reports.Send(server);
        RaiseVersion(server);
    }

    public void RaiseVersion(RaftServer server, bool isNewCluster = false)
    {
        if (Coordinator is not { OffersNewVersion: true } coordinator)
            return;

        if (server.Role != RaftRole.Leader || member.IsBootstrapping)
            return;

        int next = coordinator.ChooseOrPostpone(server, isNewCluster);
        if (next > VersionCoordinator.NoVersion)
            AppendVersion(server, coordinator, next);
    }

    /// <summary>Called after each input to Raft, to notice a new leader or the end of the replay.</summary>
    public void OnStepCompleted(RaftServer server)
    {
        if (ownOffer == 0 || Coordinator is not { } coordinator)
            return;

        if (coordinator.DefersCalls && IsLedByAnotherNode(server))
            coordinator.ReleaseCalls();

        VersionReports reports = coordinator.Reports;
        if (!reports.Own.HasReplayed && member.DetectEndOfReplay(server))
        {
            reports.Own = reports.Own with { ReadyVersion = ownOffer };
            ReportAndRaiseVersion(server);
        }
    }

    public void OnReport(RaftServer server, int from, VersionReport report)
    {
        Coordinator?.Reports.Receive(from, report);
        Retirement?.Request(report.RetiresBefore);
        ReportAndRaiseVersion(server);
    }

    private static bool IsLedByAnotherNode(RaftServer server) => server.Leader != 0 && server.Role != RaftRole.Leader;

    private void AppendVersion(RaftServer server, VersionCoordinator coordinator, int version)
    {
        if (member.Append(server, TokenEntry.ForVersion(version), out _) != ProposeResult.Accepted)
        {
            coordinator.ReleaseCalls(); // a full disk must not stop reads
            return;
        }

        // Calls wait for this node's own offer, so a lower version would not end their wait.
        if (version < ownOffer)
            coordinator.ReleaseCalls();

        coordinator.OnProposed(server, version);
        server.Replicate();
    }
}
