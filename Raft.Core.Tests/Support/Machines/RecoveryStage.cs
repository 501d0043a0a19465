namespace Raft.Core.Tests.Harness.Machines;

/// <summary>
/// What a node passes through after a fault. The simulators inject the next fault when a node enters a stage, because
/// most stages are too short for faults at random times.
/// </summary>
internal enum RecoveryStage
{
    Starting,
    Leaderless,
    Campaigning,
    Leading,
    Following,
    SendingSnapshot,
    InstallingSnapshot,
}

internal static class RecoveryStages
{
    public static RecoveryStage Of(RaftReplica replica) =>
        Of(replica.Steps.Server, replica.Snapshots.Installer.IsInstalling);

    public static RecoveryStage Of(RaftServer? server, bool isInstalling) => server switch
    {
        null => RecoveryStage.Starting,
        _ when isInstalling => RecoveryStage.InstallingSnapshot,
        { Role: RaftRole.Leader, IsSendingSnapshot: true } => RecoveryStage.SendingSnapshot,
        { Role: RaftRole.Leader } => RecoveryStage.Leading,
        { Role: not RaftRole.Follower } => RecoveryStage.Campaigning,
        { Leader: 0 } => RecoveryStage.Leaderless,
        _ => RecoveryStage.Following,
    };
}
