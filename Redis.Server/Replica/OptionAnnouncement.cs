using OptionValues = System.Collections.Immutable.ImmutableSortedDictionary<string, string>;

namespace Redis.Server.Replica;

/// <summary>How this run of a node has become a member.</summary>
internal enum MemberOrigin
{
    Founded,
    Joined,
    Restarted,
}

/// <summary>Whether the group knows the configuration that this run of a node started with.</summary>
internal enum StartAnnouncement
{
    Pending,

    /// <summary>
    /// The group reached <see cref="GroupVersion.StableOptions"/> during this run. No earlier run has announced
    /// databases, so that line is announced afterwards, where it cannot look like an edit.
    /// </summary>
    PendingWithoutDatabases,

    Committed,
}

/// <summary>A node's own values of the group's options, other than defaults.</summary>
/// <param name="Started">Those that it started with. Only these can be an edit, so they are announced first.</param>
/// <param name="Saved">Those that CONFIG REWRITE has left in its file.</param>
/// <param name="Pending">Those of CONFIG SET that are not known to be committed.</param>
/// <param name="Start">Whether <paramref name="Started"/> has been announced.</param>
/// <param name="FirstVersion">The group version at the first configuration that names the node; 0 until then.</param>
internal readonly record struct OwnOptions(
    OptionValues Started, OptionValues Saved, OptionValues Pending,
    StartAnnouncement Start = StartAnnouncement.Pending, int FirstVersion = 0);

/// <summary>What the <see cref="GroupOptionState"/> has recorded.</summary>
/// <param name="HasState">Whether it has anything.</param>
/// <param name="Initial">The group's initial configuration, if any.</param>
/// <param name="Own">The configuration that this node has announced, if any.</param>
/// <param name="EditedDatabases">The number of databases that the last edit has set; 0 if there was none.</param>
internal readonly record struct RecordedOptions(
    bool HasState, OptionValues? Initial = null, OptionValues? Own = null, int EditedDatabases = 0);

/// <summary>What a node announces next to its group, and whether that is due. Immutable.</summary>
internal sealed class OptionAnnouncement
{
    /// <summary>A pure function of its arguments.</summary>
    public OptionAnnouncement(OwnOptions own, MemberOrigin origin, RecordedOptions group, int version)
    {
        Group = group;
        Version = version;
        bool hasDatabases = GroupDatabases.IsAnnouncedIn(version);
        OptionValues saved = hasDatabases ? own.Saved : own.Saved.Remove(GroupDatabases.Name);
        Configuration = own.Start switch
        {
            StartAnnouncement.Committed => saved,
            StartAnnouncement.Pending when hasDatabases => own.Started,
            _ => own.Started.Remove(GroupDatabases.Name),
        };
        IsRestart = origin == MemberOrigin.Restarted && own.Start != StartAnnouncement.Committed;
        AwaitsDefaults = origin == MemberOrigin.Joined && own.FirstVersion >= GroupVersion.StableOptions
            && group.Initial is null && !own.Started.IsEmpty;

        // A founder replaces the initial configuration that an imported snapshot may have brought. So does every leader
        // of a group in which edits take effect only in that way.
        bool maySetInitial = version < GroupVersion.OptionChanges || group.Initial is null
            || (origin == MemberOrigin.Founded && own.Start != StartAnnouncement.Committed);
        SetsInitialAsLeader = maySetInitial && !AwaitsDefaults;
        IsRecorded = Matches(group.Own);
        IsDueAsFollower = !own.Pending.IsEmpty || !Configuration.SequenceEqual(saved) || !IsRecorded;
        IsDueAsLeader = IsDueAsFollower || (maySetInitial && !Matches(group.Initial));

        // A group in which everybody has only defaults needs no announcements.
        bool Matches(OptionValues? recorded) =>
            group.HasState ? recorded?.SequenceEqual(Configuration) == true : Configuration.IsEmpty;
    }

    public RecordedOptions Group { get; }

    /// <summary>The group version that it holds for.</summary>
    public int Version { get; }

    public OptionValues Configuration { get; }

    /// <summary>Whether a difference from the node's previous announcement counts as an edit.</summary>
    public bool IsRestart { get; }

    /// <summary>
    /// Whether this node has brought a configuration of its own into a group that has announced none, and so has only
    /// defaults. If it leads before the group has recorded that, it records it itself.
    /// </summary>
    public bool AwaitsDefaults { get; }

    /// <summary>Whether <see cref="Configuration"/> becomes the group's initial one if this node leads.</summary>
    public bool SetsInitialAsLeader { get; }

    /// <summary>Whether the group already has <see cref="Configuration"/> as that of this node.</summary>
    public bool IsRecorded { get; }

    public bool IsDueAsFollower { get; }

    public bool IsDueAsLeader { get; }
}
