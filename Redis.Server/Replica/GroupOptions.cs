using Microsoft.Extensions.Logging;
using Raft.Core;
using OptionValues = System.Collections.Immutable.ImmutableSortedDictionary<string, string>;

namespace Redis.Server.Replica;

/// <summary>
/// Keeps this node's option table and the <see cref="GroupOptionState"/> in line. CONFIG SET changes the table first,
/// so it also works without a majority, and the value is proposed as soon as that is possible. A node that has always
/// been alone proposes nothing: like Redis, it returns to its configuration at a restart. Apply thread only.
/// </summary>
internal sealed class GroupOptions
{
    private readonly OptionTable _table;
    private readonly CommandContext _context;
    private readonly GroupOptionState _state;
    private readonly Consensus _consensus;
    private readonly SharedOptions _dataOptions;
    private readonly NodeIdentity _self;
    private readonly ILogger _logger;

    // The values other than defaults that this node started with.
    private OptionValues _configuration = GroupOptionState.NoValues;

    // Values of CONFIG SET that are not known to be committed.
    private OptionValues _pending = GroupOptionState.NoValues;
    private int _proposalsInFlight;

    // Written on the apply thread and read at each tick, so that an idle node does not wake its apply loop.
    private volatile bool _isDueAsLeader;
    private volatile bool _isDueAsFollower;
    private volatile bool _hasState;

    public GroupOptions(
        OptionTable table, CommandContext context, Consensus consensus, SharedOptions dataOptions, NodeIdentity self,
        ILogger logger)
    {
        (_table, _context, _consensus, _dataOptions) = (table, context, consensus, dataOptions);
        (_self, _logger) = (self, logger);
        _state = GroupOptionState.Of(context);
        _state.Changed += Reconcile;
        ReadConfiguration();
    }

    /// <summary>Whether <see cref="ProposeIfDue"/> has something to propose. Thread-safe.</summary>
    public bool IsDue => (Leads ? _isDueAsLeader : _isDueAsFollower) && CanPropose;

    private bool Leads => _consensus.State.Role == RaftRole.Leader;

    private bool CanPropose => _context.Version >= GroupVersion.GroupOptions && _consensus.State.Leader != 0
        && (_hasState || _consensus.Read(static (server, _) => server.Configuration.Members.Count > 1, false));

    private IEnumerable<Option> Options => _table.All.Where(option => option.Has(OptionFlags.Group));

    /// <inheritdoc cref="INodeControl.ShareOptions"/>
    public bool Share(IEnumerable<Option> changed, Action done)
    {
        Affinity.Require(ThreadRole.Apply);
        if (!_table.IsMember)
        {
            ReadConfiguration(); // a node that joins must not override its group
            return false;
        }

        OptionValues values = ValuesOf(changed.Where(option => option.Has(OptionFlags.Group)));
        if (values.IsEmpty)
            return false;

        _pending = _pending.SetItems(values);
        _isDueAsLeader = _isDueAsFollower = true;
        return CanPropose && Propose(isCommitted =>
        {
            // The leader proposes the encoding thresholds too, but the client's next write could overtake it.
            if (!isCommitted || !_dataOptions.ProposeViaLeader(done))
                done();
        });
    }

    /// <summary>Announces this node's configuration and pending values, unless the group has them.</summary>
    public void ProposeIfDue()
    {
        Affinity.Require(ThreadRole.Apply);
        if (IsDue && _proposalsInFlight == 0)
            Propose(static _ => { });
    }

    private static OptionValues ValuesOf(IEnumerable<Option> options) =>
        GroupOptionState.NoValues.SetItems(options.Select(option => KeyValuePair.Create(option.Name, option.FullText)));

    private void ReadConfiguration()
    {
        _configuration = ValuesOf(Options.Where(option => !option.IsDefault));
        _isDueAsLeader = _isDueAsFollower = !_configuration.IsEmpty;
    }

    private bool Propose(Action<bool> done)
    {
        OptionValues proposed = _pending;
        OptionValues defaults =
            GroupOptionState.NoValues.SetItems(Options.Select(one => KeyValuePair.Create(one.Name, one.DefaultText)));
        byte[] entry = GroupOptionState.BuildEntry(_self.NodeId, Leads, _configuration, proposed, defaults);
        bool isProposed = _consensus.ProposeViaLeader(entry, fate =>
        {
            _proposalsInFlight--;
            if (fate == ProposalFate.Committed)
            {
                _pending = _pending.RemoveRange(proposed.Where(_pending.Contains).Select(pair => pair.Key));
                Reconcile();
            }

            done(fate == ProposalFate.Committed);
        });
        _proposalsInFlight += isProposed ? 1 : 0;
        return isProposed;
    }

    private void Reconcile()
    {
        _hasState = !_state.IsEmpty;
        if (!_hasState)
            return;

        _isDueAsFollower = !_pending.IsEmpty || !IsAnnouncedAs(_self.NodeId);
        _isDueAsLeader = _isDueAsFollower || !IsAnnouncedAs(GroupOptionState.Leader);
        // maxmemory comes last, because a former maxmemory-policy may exclude it.
        foreach (Option option in Options.OrderBy(option => option.Name == "maxmemory"))
        {
            string before = option.FullText, value = ValueOf(option.Name) ?? option.DefaultText;
            if (value == before)
                continue;

            if (_table.Set([(option.Name, value)]) is { } refusal)
            {
                _logger.LogWarning("This node cannot use the group's value of {Name}: {Reason}", option.Name, refusal);
                continue;
            }

            _logger.LogInformation(
                "{Name} changes from '{Before}' to the group's value '{Value}'", option.Name, before, value);
        }
    }

    private bool IsAnnouncedAs(int node) => _state.ConfigurationOf(node)?.SequenceEqual(_configuration) == true;

    /// <summary>The value in effect; null for the default.</summary>
    private string? ValueOf(string name)
    {
        if (_pending.TryGetValue(name, out string? pending))
            return pending;

        // A changed configuration applies from the start: it may be what lets the node load its data.
        string? own = _configuration.GetValueOrDefault(name);
        if (_state.ConfigurationOf(_self.NodeId) is { } announced && announced.GetValueOrDefault(name) != own)
            return own;

        return _state.Overrides.GetValueOrDefault(name)
            ?? (_state.ConfigurationOf(GroupOptionState.Leader) ?? _configuration).GetValueOrDefault(name);
    }
}
