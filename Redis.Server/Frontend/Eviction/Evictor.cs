using Raft.Core;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Eviction;

/// <summary>
/// On the leader, proposes the deletion of keys while the data exceeds maxmemory. Writes do not wait for that: they may
/// use the space up to the hard limit meanwhile. Apply thread only, unless stated otherwise.
/// </summary>
internal sealed class Evictor
{
    private readonly CommandContext _context;
    private readonly IGroupView _group;
    private readonly IProposer _proposer;
    private readonly ServerApplyLoop _applyLoop;
    private readonly ClientPause _pause;
    private readonly EvictionSection _options;
    private readonly VictimSampler _sampler;
    private readonly Action _propose;

    // One entry at a time, so that each choice sees the deletions before it.
    private bool _isBusy;

    // The last attempt proposed nothing, so the next waits for a tick instead of for a write.
    private bool _waitsForTick;

    public Evictor(CommandContext context, IGroupView group, IProposer proposer, ServerApplyLoop applyLoop,
        ClientPause pause, EvictionSection options)
    {
        (_context, _group, _proposer, _applyLoop) = (context, group, proposer, applyLoop);
        (_pause, _options, _propose) = (pause, options, Propose);
        _sampler = new VictimSampler(context.Databases, key => context.State.Slots?.IsSettled(key) != false);
        applyLoop.Observers.EvictionDue = OnDue;
    }

    /// <summary>Called at each tick of the Raft clock, on its thread.</summary>
    public void OnTick()
    {
        if (_context.Budget.IsEvictionDue && _group.State.Role == RaftRole.Leader)
        {
            _applyLoop.Post(() =>
            {
                _waitsForTick = false;
                OnDue();
            });
        }
    }

    private void OnDue()
    {
        if (_isBusy || _waitsForTick || _group.State.Role != RaftRole.Leader)
            return;

        _isBusy = true;
        _applyLoop.Post(_propose); // after the entries that are already queued
    }

    private void Propose()
    {
        // As in Redis, the data does not change during CLIENT PAUSE.
        bool mayPropose =
            _context.Budget.IsEvictionDue && !_applyLoop.IsStateIncomplete && _pause.Kind == PauseKind.None;

        // The writes that wait in the log come before this entry, so it names victims for them too. It deletes only as
        // many as are needed then.
        IReadOnlyList<Victim> victims = !mayPropose ? [] : _sampler.Choose(
            _context.Budget.MeasureBytesToEvict() + _group.Statistics.UncommittedBytes, _context.Options.Eviction,
            _options.Order, _options.Samples);
        _isBusy = victims.Count > 0
            && _proposer.Append(EvictionPayload.Build(victims), OnResolved) == ProposeResult.Accepted;
        _waitsForTick = !_isBusy && _context.Budget.IsEvictionDue;
    }

    private void OnResolved(ProposalFate fate, EntryId entry)
    {
        _isBusy = false;
        if (_context.Budget.IsEvictionDue)
            OnDue();
    }
}
