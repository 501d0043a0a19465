using System.Globalization;
using Microsoft.Extensions.Logging;
using Raft.Core;
using OptionValues = System.Collections.Immutable.ImmutableSortedDictionary<string, string>;

namespace Redis.Server.Replica;

/// <summary>How this run of a node has become a member.</summary>
internal enum MemberOrigin
{
    Founded,
    Joined,
    Restarted,
}

/// <summary>
/// Keeps this node's option table and the <see cref="GroupOptionState"/> in line. CONFIG SET changes the table first,
/// so it also works without a majority, and the value is proposed as soon as that is possible. A node that has always
/// been alone proposes nothing: like Redis, it returns to its configuration at a restart. Apply thread only.
/// </summary>
internal sealed class GroupOptions
{
    // It cannot be set at run time, but has one value in the group like the others.
    private const string Databases = "databases";

    private readonly ServerOptions _options;
    private readonly OptionTable _table;
    private readonly CommandContext _context;
    private readonly GroupOptionState _state;
    private readonly Consensus _consensus;
    private readonly SharedOptions _dataOptions;
    private readonly NodeIdentity _self;
    private readonly NodeStatus _status;
    private readonly ILogger _logger;

    // The values other than defaults that this node started with, and those that CONFIG REWRITE has left since. The
    // group learns the second only after the first, because only the first can be an edit.
    private readonly OptionValues _started;
    private OptionValues _saved;
    private bool _isStartAnnounced;

    // Whether the group reached StableOptions during this run, so that no earlier run has announced databases.
    private bool _isFirstToAnnounceDatabases;

    // The options that were set before the node became a member. A node that joins must not override its group.
    private readonly HashSet<string> _early = [];

    // Values of CONFIG SET that are not known to be committed.
    private OptionValues _pending = GroupOptionState.NoValues;
    private int _proposalsInFlight;

    // Written on the apply thread and read at each tick, so that an idle node does not wake its apply loop.
    private volatile bool _isDueAsLeader;
    private volatile bool _isDueAsFollower;
    private volatile bool _hasState;
    private volatile bool _hasInitial;
    private volatile bool _withholdsDatabases;

    // The number of databases that the last edit has set; 0 if there was none.
    private volatile int _editedDatabases;

    // The group version at the first configuration entry that names this node; 0 until then.
    private volatile int _firstVersion;

    public GroupOptions(
        ServerOptions options, CommandContext context, Consensus consensus, SharedOptions dataOptions,
        NodeIdentity self, NodeStatus status, ILogger logger)
    {
        (_table, _context, _consensus, _dataOptions) = (options.Table, context, consensus, dataOptions);
        (_options, _self, _status, _logger) = (options, self, status, logger);
        dataOptions.IsStale = () => AwaitsDefaults;
        dataOptions.Databases = ChooseDatabases;
        context.State.VersionRaised += () => _isFirstToAnnounceDatabases |=
            Origin == MemberOrigin.Restarted && context.Step.Entry.Index > consensus.Group.RecoveredIndex;
        _state = GroupOptionState.Of(context);
        _state.Changed += Reconcile;
        _saved = _started = ValuesOf(Options.Where(option => !option.IsDefault));
        UpdateDue();
    }

    /// <summary>Set before Raft runs.</summary>
    public MemberOrigin Origin { get; set; } = MemberOrigin.Restarted;

    /// <summary>Whether <see cref="ProposeIfDue"/> has something to propose. Thread-safe.</summary>
    public bool IsDue =>
        ((Leads ? _isDueAsLeader : _isDueAsFollower) || (_withholdsDatabases && AnnouncesDatabases)) && CanPropose;

    private bool Leads => _consensus.State.Role == RaftRole.Leader;

    private bool CanPropose => _context.Version >= GroupVersion.GroupOptions && _consensus.State.Leader != 0
        && IsShared;

    private bool IsShared =>
        _hasState || _consensus.Read(static (server, _) => server.Configuration.Members.Count > 1, false);

    // Release 0.5.0 does not announce it, so an upgrade or a rollback would look like an edit.
    private bool AnnouncesDatabases => _context.Version >= GroupVersion.StableOptions;

    /// <summary>
    /// Whether this node has brought a configuration of its own into a group that has announced none, and so has only
    /// defaults. If it leads before the group has recorded that, it records it itself.
    /// </summary>
    private bool AwaitsDefaults => Origin == MemberOrigin.Joined && _firstVersion >= GroupVersion.StableOptions
        && !_hasInitial && !_started.IsEmpty;

    /// <summary>
    /// A founder replaces the initial configuration that an imported snapshot may have brought. So does every leader
    /// of a group in which edits take effect only in that way.
    /// </summary>
    private bool MaySetInitial => _context.Version < GroupVersion.OptionChanges || !_hasInitial
        || (Origin == MemberOrigin.Founded && !_isStartAnnounced);

    /// <summary>The configuration to announce next.</summary>
    private OptionValues Configuration => _isStartAnnounced ? Saved
        : AnnouncesDatabases && !_isFirstToAnnounceDatabases ? _started : _started.Remove(Databases);

    private OptionValues Saved => AnnouncesDatabases ? _saved : _saved.Remove(Databases);

    private bool IsRewriteWaiting => !Configuration.SequenceEqual(Saved);

    private IEnumerable<Option> Options =>
        _table.All.Where(option => option.Has(OptionFlags.Group) || option.Name == Databases);

    /// <summary>Called for each configuration entry that is applied.</summary>
    public void OnConfigurationApplied(ClusterConfiguration configuration)
    {
        if (_firstVersion == 0 && configuration.Find(_self.NodeId) is not null)
            _firstVersion = _context.Version;

        // The founder's options must be in the log before another member can lead.
        if (Origin == MemberOrigin.Founded && configuration.Members.Count > 1 && IsDue)
            _consensus.ApplyLoop.Post(ProposeIfDue);
    }

    /// <inheritdoc cref="INodeControl.ShareOptions"/>
    public bool Share(IEnumerable<Option> changed, Action done)
    {
        Affinity.Require(ThreadRole.Apply);
        OptionValues values = ValuesOf(changed.Where(option => option.Has(OptionFlags.Group)));
        OptionValues saved = _options.Configured?.Rewritten is { } rewritten
            ? rewritten.RemoveRange(rewritten.Keys.Where(name => rewritten[name] == _table.Find(name)!.DefaultText))
                .SetItems(_started.Where(pair => pair.Key == Databases))
            : _saved;
        if (values.IsEmpty && saved.SequenceEqual(_saved))
            return false;

        (_pending, _saved) = (_pending.SetItems(values), saved);
        if (_table.IsMember)
            _early.ExceptWith(values.Keys);
        else
            _early.UnionWith(values.Keys);

        UpdateDue();
        return _table.IsMember && CanPropose && Propose(OnResolved);

        void OnResolved(bool isCommitted)
        {
            if (isCommitted && values.IsEmpty && !IsAnnouncedAs(_self.NodeId) && Propose(_ => done()))
                return; // the first entry had the start's configuration

            // The leader proposes the encoding thresholds too, but the client's next write could overtake it.
            if (!isCommitted || values.IsEmpty || !_dataOptions.ProposeViaLeader(done))
                done();
        }
    }

    /// <summary>Announces this node's configuration and pending values, unless the group has them.</summary>
    public void ProposeIfDue()
    {
        Affinity.Require(ThreadRole.Apply);
        UpdateDue();
        if (IsDue && _proposalsInFlight == 0)
            Propose(static _ => { });
    }

    private static OptionValues ValuesOf(IEnumerable<Option> options) =>
        GroupOptionState.NoValues.SetItems(options.Select(option => KeyValuePair.Create(option.Name, option.FullText)));

    /// <summary>The number of databases that this node proposes as the leader. Thread-safe.</summary>
    private int ChooseDatabases()
    {
        int own = _options.Data.Databases, present = _context.Options.Databases;
        if (_editedDatabases is > 0 and int edited)
            return edited;
        if (own == present || Origin == MemberOrigin.Founded || !IsShared)
            return own;

        // During an upgrade, an edit cannot be told from a stale file. Only a lower number could hide keys.
        return AnnouncesDatabases ? present : Math.Max(own, present);
    }

    private bool Propose(Action<bool> done)
    {
        if (Leads && AwaitsDefaults)
        {
            OptionValues none = GroupOptionState.NoValues;
            _consensus.ProposeViaLeader(
                GroupOptionState.BuildEntry(GroupOptionState.Initial, true, none, none, false), static _ => { });
        }

        if (!Leads || Origin == MemberOrigin.Joined)
            _pending = _pending.RemoveRange(_early);

        _early.Clear();
        OptionValues proposed = _pending;
        byte[] entry = _context.Version >= GroupVersion.OptionChanges
            ? GroupOptionState.BuildEntry(_self.NodeId, Leads && MaySetInitial && !AwaitsDefaults, Configuration,
                proposed, Origin == MemberOrigin.Restarted && !_isStartAnnounced)
            : GroupOptionState.BuildLegacyEntry(_self.NodeId, Leads, Configuration, proposed,
                GroupOptionState.NoValues.SetItems(Options.Select(o => KeyValuePair.Create(o.Name, o.DefaultText))));
        bool isProposed = _consensus.ProposeViaLeader(entry, fate =>
        {
            _proposalsInFlight--;
            if (fate == ProposalFate.Committed)
            {
                _pending = _pending.RemoveRange(proposed.Where(_pending.Contains).Select(pair => pair.Key));
                _isStartAnnounced = true;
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
        _editedDatabases = _state.Overrides.GetValueOrDefault(Databases) is not { } edited ? 0 : int.Parse(
            edited == GroupOptionState.OwnDefault ? _table.Find(Databases)!.DefaultText : edited,
            CultureInfo.InvariantCulture);
        if (!_hasState)
            return;

        List<string> differences = [];
        foreach (Option option in Options)
        {
            string before = option.FullText, value = ValueOf(option.Name) ?? option.DefaultText;
            string configured = _saved.GetValueOrDefault(option.Name, option.DefaultText);
            if (configured != value)
                differences.Add($"{option.Name} '{configured}' (the group has '{value}')");

            if (value == before || option.Name == Databases)
                continue;

            if (_table.Set([(option.Name, value)]) is { } refusal)
            {
                _logger.LogWarning("This node cannot use the group's value of {Name}: {Reason}", option.Name, refusal);
                continue;
            }

            _logger.LogInformation(
                "{Name} changes from '{Before}' to the group's value '{Value}'", option.Name, before, value);
        }

        _status.OptionsWarning = differences.Count == 0 ? ""
            : $"its configuration has {string.Join(", ", differences)}. CONFIG SET changes the group's value, and "
                + "CONFIG REWRITE this node's file";

        // Only now, because the clock's thread may then propose the table's values.
        _hasInitial = _state.ConfigurationOf(GroupOptionState.Initial) is not null;
        UpdateDue();
    }

    private void UpdateDue()
    {
        _withholdsDatabases = !AnnouncesDatabases && _saved.ContainsKey(Databases);
        _isDueAsFollower = !_pending.IsEmpty || IsRewriteWaiting || !IsAnnouncedAs(_self.NodeId);
        _isDueAsLeader = _isDueAsFollower || (MaySetInitial && !IsAnnouncedAs(GroupOptionState.Initial));
    }

    /// <summary>A group in which everybody has only defaults needs no announcements.</summary>
    private bool IsAnnouncedAs(int node) =>
        _hasState ? _state.ConfigurationOf(node)?.SequenceEqual(Configuration) == true : Configuration.IsEmpty;

    /// <summary>The value in effect; null for the default.</summary>
    private string? ValueOf(string name)
    {
        if (name == Databases)
        {
            int databases = _editedDatabases > 0 ? _editedDatabases : _context.Options.Databases;
            return databases.ToString(CultureInfo.InvariantCulture);
        }

        if (_pending.TryGetValue(name, out string? pending))
            return pending;

        // An edit applies from the start: it may be what lets the node load its data.
        string? own = _started.GetValueOrDefault(name);
        if (!_isStartAnnounced && _state.ConfigurationOf(_self.NodeId) is { } announced
            && announced.GetValueOrDefault(name) != own)
        {
            return own;
        }

        string? value = _state.Overrides.GetValueOrDefault(name)
            ?? (_state.ConfigurationOf(GroupOptionState.Initial) ?? _started).GetValueOrDefault(name);
        return value == GroupOptionState.OwnDefault ? null : value;
    }
}
