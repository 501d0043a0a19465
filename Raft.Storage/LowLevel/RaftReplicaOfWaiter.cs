using Raft.Core;

namespace Raft.Storage.LowLevel;

/// <summary>
/// The low-level Raft node, on which <see cref="RaftNode{TResult}"/> is written. It allocates nothing per request: the
/// program passes a value of its own, the waiter, with each proposal and read, and gets it back in exactly one callback
/// of <see cref="IDriverHost{TWaiter}"/>.
/// </summary>
/// <typeparam name="TWaiter">Identifies a request. Its default value stands for no request.</typeparam>
internal sealed class RaftReplica<TWaiter> : RaftReplica
{
    /// <summary>Creates a replica that is not open yet.</summary>
    /// <param name="options">Its settings.</param>
    /// <param name="host">Receives what Raft decides.</param>
    /// <param name="rules">Decides whether a proposal may enter the log.</param>
    /// <param name="loop">Runs the state machine. It is disposed with the replica.</param>
    /// <param name="format">Writes and reads snapshots.</param>
    /// <param name="links">The connections to the other members.</param>
    public RaftReplica(
        ReplicaOptions options, IDriverHost<TWaiter> host, IProposalRules<TWaiter> rules, ApplyLoop loop,
        ISnapshotFormat format, IPeerLinks links)
        : base(options, host, loop, format)
    {
        Packer = new PayloadPacker(options.PoolsPayloads);
        Driver = new RaftDriver<TWaiter>(host, rules, new DriverParts(
            this, links, new MemberSigns(Clocks, Disk, Turns), Packer, options.ProposalHeader, options.TimeProvider,
            options.Tracing, options.Logger));
    }

    /// <inheritdoc/>
    public override RaftChange State => Driver.State;

    internal RaftDriver<TWaiter> Driver { get; }

    internal PayloadPacker Packer { get; }

    internal override bool ReachesLeader => Driver.Forwarding.ReachesLeader;

    internal override long Timeouts => Driver.Timeouts;

    internal override RaftSteps Steps => Driver.Steps;

    internal override void OnApplied() => Driver.Progressed();

    internal override void FailProposalsInSnapshot(EntryId last, AppliedProposals applied) =>
        Driver.Forwarding.PassedOver(last, applied.Latest(Driver.Forwarding.Run));

    private protected override void StartDriver(Func<IRaftCallbacks, RaftServer> create) => Driver.Start(Files!, create);

    private protected override void StopDriver() => Driver.Stop();

    private protected override void AdvanceTime() => Driver.Periodic();

    private protected override void Flush() => Driver.Deliver();
}
