using System.Globalization;
using Microsoft.Extensions.Logging;
using Raft.Core;
using OptionValues = System.Collections.Immutable.ImmutableSortedDictionary<string, string>;

namespace Redis.Server.Replica;

/// <summary>
/// Keeps this node's option table and the <see cref="GroupOptionState"/> consistent. The node announces its
/// configuration through the log, and copies the group's values into its table. CONFIG SET changes the table first, so
/// it also works without a majority, and the value is proposed as soon as that is possible. A node that has always been
/// alone announces nothing: like Redis, it returns to its configuration at a restart. Apply thread only.
/// </summary>
/// <remarks>
/// The group's value of an option is its override, or else its value in the initial configuration.
/// <code>
/// announcement            a log entry with a node's configured values, and its uncommitted ones from CONFIG SET
/// initial configuration   the values that a leader, normally the founder, has announced as the group's baseline
/// edit                    a value that differs, after a restart, from the node's previous announcement
/// override                an option's last change, by CONFIG SET or by an edit
/// group version           the feature level that all members support (_context.Version)
/// </code>
/// Options that affect data, such as encoding thresholds, take effect through a separate "data entry", which
/// DataOptionsProposer builds from the table. A member of a group proposes these entries during a run:
/// <code>
/// when                      method         entries, in order
/// after startup             ProposeIfDue   an announcement of the values from startup, unless the group has them
/// CONFIG SET                Share          an announcement with the new values; once it is committed, a data entry
/// CONFIG REWRITE            Share          the announcement from startup, if none is committed yet; one of the file
/// after a failed proposal   ProposeIfDue   an announcement of what the group still lacks
/// </code>
/// The option "databases" cannot be set at run time, so the table keeps this node's own number. The group's number
/// travels in the leader's data entry, and ChooseDatabases has the rules for it.
/// </remarks>
internal sealed class GroupOptions
{
    private readonly ServerOptions _options;
    private readonly OptionTable _table;
    private readonly CommandContext _context;
    private readonly GroupOptionState _state;
    private readonly Consensus _consensus;
    private readonly DataOptionsProposer _dataOptions;
    private readonly NodeIdentity _self;
    private readonly NodeStatus _status;
    private readonly ILogger _logger;

    // The options that were set before the node became a member. A node that joins must not override its group.
    private readonly HashSet<string> _setBeforeMember = [];

    // This node's side of the options. Started and Saved omit options that are at their defaults.
    //   Started        the values with which this process started
    //   Saved          the values in its file now, which equal Started until a CONFIG REWRITE
    //   Pending        the values from CONFIG SET that are not known to be committed
    //   Start          whether the announcement of Started is committed; later announcements carry Saved instead
    //   FirstVersion   the group version at which this node first appeared among the members; 0 until then
    private OwnOptions _own;
    private int _proposalsInFlight;

    // What this node would announce now, and whether that is due. Its property Group is a copy of what _state records.
    // Raft's timer thread reads this at each tick, so that an idle node need not wake its apply loop.
    private volatile OptionAnnouncement _nextAnnouncement;

    public GroupOptions(
        ServerOptions options, CommandContext context, Consensus consensus, DataOptionsProposer dataOptions,
        NodeIdentity self, NodeStatus status, ILogger logger)
    {
        _table = options.Table;
        _context = context;
        _consensus = consensus;
        _dataOptions = dataOptions;
        _options = options;
        _self = self;
        _status = status;
        _logger = logger;
        _state = GroupOptionState.Of(context);
        OptionValues started = ValuesOf(Options.Where(option => !option.IsDefault));
        _own = new OwnOptions(started, started, GroupOptionState.NoValues);
        _nextAnnouncement = BuildAnnouncement();

        // A group whose members have only defaults announces nothing, and so has no initial configuration. If this node
        // joins such a group with values of its own, AwaitsDefaults is true until an initial configuration is recorded.
        // Meanwhile the table may still hold those values, and DataOptionsProposer must not impose them on the group.
        dataOptions.IsStale = () => _nextAnnouncement.AwaitsDefaults;
        dataOptions.Databases = ChooseDatabases;
        context.State.VersionRaised += OnVersionRaised;
        _state.Changed += Reconcile;
    }

    /// <summary>How this process became a member. It is set before Raft starts.</summary>
    public MemberOrigin Origin { get; set; } = MemberOrigin.Restarted;

    /// <summary>Whether <see cref="ProposeIfDue"/> has something to propose. Thread-safe.</summary>
    public bool IsDue
    {
        get
        {
            OptionAnnouncement next = _nextAnnouncement;
            bool isDueInRole = Leads ? next.IsDueAsLeader : next.IsDueAsFollower;

            // An announcement that was computed for another group version is stale, so let ProposeIfDue refresh it.
            return (isDueInRole || next.Version != _context.Version) && CanPropose;
        }
    }

    private bool Leads => _consensus.State.Role == RaftRole.Leader;

    private bool CanPropose => _context.Version >= GroupVersion.GroupOptions && _consensus.State.Leader != 0
        && IsShared;

    /// <summary>Whether options are replicated: the group has recorded some, or has several members.</summary>
    private bool IsShared => _nextAnnouncement.Group.HasState
        || _consensus.Read(static (server, _) => server.Configuration.Members.Count > 1, false);

    private IEnumerable<Option> Options =>
        _table.All.Where(option => option.Has(OptionFlags.Group) || option.Name == GroupDatabases.Name);

    /// <summary>Called for each applied change of Raft's membership, which is not a configuration of options.</summary>
    public void OnConfigurationApplied(ClusterConfiguration configuration)
    {
        // AwaitsDefaults (see the constructor) needs FirstVersion, because it applies only to a node that has joined at
        // GroupVersion.StableOptions or later.
        if (_own.FirstVersion == 0 && configuration.Find(_self.NodeId) is not null)
            Update(_own with { FirstVersion = _context.Version });

        // The founder's options must be in the log before another member can lead.
        if (Origin == MemberOrigin.Founded && configuration.Members.Count > 1 && IsDue)
            _consensus.ApplyLoop.Post(ProposeIfDue);
    }

    /// <summary>
    /// Replicates the effect of CONFIG SET, which passes the options that it has changed in the table, or of CONFIG
    /// REWRITE, which passes none and has changed the file. Returns true if it has proposed an entry.
    /// In that case, done is called when the last proposal has ended, whether or not it was committed.
    /// </summary>
    public bool Share(IEnumerable<Option> changed, Action done)
    {
        Affinity.Require(ThreadRole.Apply);
        OptionValues values = ValuesOf(changed.Where(option => option.Has(OptionFlags.Group)));

        OptionValues saved = ValuesInFile();
        if (values.IsEmpty && saved.SequenceEqual(_own.Saved))
            return false;

        Update(_own with { Pending = _own.Pending.SetItems(values), Saved = saved });
        if (!_table.IsMember)
        {
            _setBeforeMember.UnionWith(values.Keys);
            return false;
        }

        _setBeforeMember.ExceptWith(values.Keys);

        // A leader that cannot announce, such as a single node, still needs an entry for the options that affect data.
        return CanPropose ? Propose(OnResolved) : _dataOptions.ProposeAsLeader(done);

        void OnResolved(bool isCommitted)
        {
            // CONFIG REWRITE (no values): the first entry may have announced Started instead of the rewritten file.
            // IsRecorded tells whether the group has the file's values by now. If not, a second entry announces them.
            bool needsSecondEntry = isCommitted && values.IsEmpty && !_nextAnnouncement.IsRecorded;
            if (needsSecondEntry && Propose(_ => done()))
                return;

            // CONFIG SET: propose the data entry before replying. The leader would propose one too, but the client's
            // next write could overtake the leader's entry.
            bool hasSetValues = isCommitted && !values.IsEmpty;
            bool awaitsDataOptions = hasSetValues && _dataOptions.ProposeViaLeader(done);
            if (!awaitsDataOptions)
                done();
        }
    }

    /// <summary>Announces this node's configuration and pending values, unless the group has them.</summary>
    public void ProposeIfDue()
    {
        Affinity.Require(ThreadRole.Apply);
        RefreshAnnouncement();
        if (IsDue && _proposalsInFlight == 0)
            Propose(static _ => { });
    }

    private static OptionValues ValuesOf(IEnumerable<Option> options) =>
        GroupOptionState.NoValues.SetItems(options.Select(option => KeyValuePair.Create(option.Name, option.FullText)));

    /// <summary>
    /// The configuration file's values other than defaults, which CONFIG REWRITE may have changed. The option databases
    /// cannot change at run time, so it keeps its value from startup.
    /// </summary>
    private OptionValues ValuesInFile()
    {
        if (_options.Configured?.Rewritten is not { } rewritten)
            return _own.Saved;

        IEnumerable<string> atDefault = rewritten.Keys.Where(name => rewritten[name] == _table.Find(name)!.DefaultText);
        return rewritten.RemoveRange(atDefault).SetItems(_own.Started.Where(pair => pair.Key == GroupDatabases.Name));
    }

    private OptionAnnouncement BuildAnnouncement() => new(_own, Origin,
        new RecordedOptions(!_state.IsEmpty, _state.ConfigurationOf(GroupOptionState.InitialId),
            _state.ConfigurationOf(_self.NodeId), GroupDatabases.Edited(_state, _table)), _context.Version);

    private void RefreshAnnouncement() => Update(_own);

    /// <summary>Stores this node's values, and recomputes the next announcement.</summary>
    private void Update(OwnOptions own)
    {
        _own = own;
        _nextAnnouncement = BuildAnnouncement();
    }

    private void OnVersionRaised(int former)
    {
        // Announcements include the option databases from GroupVersion.StableOptions on. If the group gets there during
        // this run, the previous run did not announce the option, so an unchanged value would look like an edit. Leave
        // it for the second announcement, which cannot contain edits. An upgrade at or below RecoveredIndex does not
        // count, because its entry was in the log before this run.
        bool isFirstWithDatabases = !GroupDatabases.IsAnnouncedIn(former) && Origin == MemberOrigin.Restarted
            && _own.Start == StartAnnouncement.Pending && _context.Step.Entry.Index > _consensus.Group.RecoveredIndex;
        Update(isFirstWithDatabases ? _own with { Start = StartAnnouncement.PendingWithoutDatabases } : _own);
    }

    /// <summary>
    /// The number of databases for this leader's data entry. The last edit on any member wins. Without an edit, a node
    /// uses its own number if it has founded the group in this run, or if options are not replicated. Thread-safe.
    /// </summary>
    private int ChooseDatabases()
    {
        int own = _options.Data.Databases;
        int present = _context.Options.Databases;
        int edited = _nextAnnouncement.Group.EditedDatabases;
        if (edited > 0)
            return edited;
        if (own == present || Origin == MemberOrigin.Founded || !IsShared)
            return own;

        // This node's file differs from the number in force. Choose treats the file as stale, and keeps that number. If
        // the group version is too old to record such edits, it takes the higher one, as a lower one could hide keys.
        return GroupDatabases.Choose(own, present, _context.Version);
    }

    /// <summary>
    /// Proposes the next announcement, with the pending values from CONFIG SET. The callback learns whether it was
    /// committed. Returns false, without calling back, if it cannot be proposed.
    /// </summary>
    private bool Propose(Action<bool> done)
    {
        // Values that were set before this node became a member are dropped if it has joined, or does not lead.
        bool keepsAll = Leads && Origin != MemberOrigin.Joined;
        Update(keepsAll ? _own : _own with { Pending = _own.Pending.RemoveRange(_setBeforeMember) });
        _setBeforeMember.Clear();
        OptionAnnouncement next = _nextAnnouncement;
        OptionValues proposed = _own.Pending;

        if (Leads && next.AwaitsDefaults)
            ProposeEmptyInitialConfiguration();

        bool isProposed = _consensus.ProposeViaLeader(BuildEntry(next, proposed), fate =>
        {
            _proposalsInFlight--;
            if (fate == ProposalFate.Committed)
            {
                // An option that has got another value since the proposal stays pending.
                IEnumerable<string> committed = proposed.Where(_own.Pending.Contains).Select(pair => pair.Key);
                _own = _own with { Pending = _own.Pending.RemoveRange(committed), Start = StartAnnouncement.Committed };
                Reconcile();
            }

            done(fate == ProposalFate.Committed);
        });
        if (isProposed)
            _proposalsInFlight++;

        return isProposed;
    }

    /// <summary>
    /// For a node that has joined a group which runs on defaults, and has recorded no initial configuration. Without
    /// this entry, the node's values would become the group's.
    /// </summary>
    private void ProposeEmptyInitialConfiguration()
    {
        OptionValues none = GroupOptionState.NoValues;
        byte[] entry = GroupOptionState.BuildEntry(
            GroupOptionState.InitialId, isInitial: true, configuration: none, fromConfigSet: none, isRestart: false);
        _consensus.ProposeViaLeader(entry, static _ => { });
    }

    private byte[] BuildEntry(OptionAnnouncement next, OptionValues fromConfigSet)
    {
        if (_context.Version >= GroupVersion.OptionChanges)
        {
            return GroupOptionState.BuildEntry(_self.NodeId, isInitial: Leads && next.SetsInitialAsLeader,
                next.Configuration, fromConfigSet, next.IsRestart);
        }

        // In older group versions, each leader's announcement replaces the initial configuration.
        return GroupOptionState.BuildLegacyEntry(_self.NodeId, isInitial: Leads, next.Configuration, fromConfigSet,
            GroupOptionState.NoValues.SetItems(Options.Select(o => KeyValuePair.Create(o.Name, o.DefaultText))));
    }

    /// <summary>Copies the group's values into this node's table, and warns where its file differs.</summary>
    private void Reconcile()
    {
        if (!_state.IsEmpty)
            AdoptGroupValues();

        // This comes last. Afterwards, Raft's timer thread may propose the table's values, so they must already be the
        // group's.
        RefreshAnnouncement();
    }

    private void AdoptGroupValues()
    {
        List<string> differences = [];
        bool canSetAll = true;
        foreach (Option option in Options)
        {
            string before = option.FullText;
            string value = EffectiveValueOf(option.Name) ?? option.DefaultText;
            string configured = _own.Saved.GetValueOrDefault(option.Name, option.DefaultText);
            if (configured != value)
            {
                differences.Add($"{option.Name} '{configured}' (the group has '{value}')");
                // The option databases is the only one here that CONFIG SET cannot change.
                canSetAll &= option.Name != GroupDatabases.Name;
            }

            if (value != before && option.Name != GroupDatabases.Name)
                SetInTable(option.Name, before, value);
        }

        string advice = canSetAll ? "CONFIG SET changes the group's value, and CONFIG REWRITE this node's file"
            : "Give all nodes the same values in their files, and restart those that you have edited";
        _status.OptionsWarning =
            differences.Count == 0 ? "" : $"its configuration has {string.Join(", ", differences)}. {advice}";
    }

    private void SetInTable(string name, string before, string value)
    {
        if (_table.Set([(name, value)]) is { } refusal)
        {
            _logger.LogWarning("This node cannot use the group's value of {Name}: {Reason}", name, refusal);
            return;
        }

        _logger.LogInformation("{Name} changes from '{Before}' to the group's value '{Value}'", name, before, value);
    }

    /// <summary>
    /// The value that this node must use; null for the default. The first of these counts: its uncommitted CONFIG SET,
    /// its uncommitted edit, the group's override, and the initial configuration (without one, the node's own).
    /// For databases it is the last edit, or else the number in force, and serves just for the warning about the file.
    /// </summary>
    private string? EffectiveValueOf(string name)
    {
        if (name == GroupDatabases.Name)
        {
            int edited = GroupDatabases.Edited(_state, _table);
            int databases = edited > 0 ? edited : _context.Options.Databases;
            return databases.ToString(CultureInfo.InvariantCulture);
        }

        if (_own.Pending.TryGetValue(name, out string? pending))
            return pending;

        // A value that was edited since this node's last announcement applies even before it is committed, because the
        // node may need that value to load its data.
        string? own = _own.Started.GetValueOrDefault(name);
        if (_own.Start != StartAnnouncement.Committed && _state.ConfigurationOf(_self.NodeId) is { } announced
            && announced.GetValueOrDefault(name) != own)
        {
            return own;
        }

        string? value = _state.Overrides.GetValueOrDefault(name)
            ?? (_state.ConfigurationOf(GroupOptionState.InitialId) ?? _own.Started).GetValueOrDefault(name);

        // OwnDefault is the override of an edit that has removed the option from a file.
        return value == GroupOptionState.OwnDefault ? null : value;
    }
}
