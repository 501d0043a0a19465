namespace Raft.Storage.Limping;

/// <summary>
/// What one member has found out about another. Findings are compared by their values, where higher is worse. The
/// values are part of the wire format.
/// </summary>
internal enum Finding : byte
{
    /// <summary>It answers, and not clearly later than the others.</summary>
    Answers = 0,

    /// <summary>The latest echoes got no answer.</summary>
    Unanswered = 1,

    /// <summary>It is repeatedly late while the others are not.</summary>
    OftenLate = 2,

    /// <summary>It has been late so often, and for so long, that it should not lead.</summary>
    Slow = 3,
}

/// <summary>The state of an echo's sender. The values are part of the wire format.</summary>
[Flags]
internal enum EchoFlags : byte
{
    None = 0,

    /// <summary>It has seen requests since its last echo, so the receiver should measure too.</summary>
    InUse = 1,

    /// <summary>It suspects a member, which only a majority can confirm.</summary>
    Suspects = 2,

    /// <summary>It agrees to replacing the present leader if that is slow. The leader itself must agree too.</summary>
    AgreesToReplacement = 4,

    /// <summary>It has a vote, sound data, and a disk that is neither full nor stalled.</summary>
    CanLead = 8,

    /// <summary>Its own timers fire late, so its process does not run when it should.</summary>
    IsStarved = 16,

    /// <summary>It is not ready, because its requests wait much longer than those of the others.</summary>
    IsUnready = 32,

    /// <summary>It leads, and its answers may queue behind what it sends to a member that is catching up.</summary>
    SendsCatchUp = 64,

    /// <summary>Its own echoes take longer than the pauses of its process explain.</summary>
    SeesNetworkDelay = 128,
}

/// <summary>What a member says about itself and the others, in each echo and in each reply to one.</summary>
internal sealed class EchoReport
{
    public long Term { get; set; }

    /// <summary>Its commit index.</summary>
    public long Committed { get; set; }

    /// <inheritdoc cref="RequestWaits.Current"/>
    public TimeSpan Wait { get; set; }

    /// <summary>
    /// How long a leader may need to end the work that its program does only on the leader; zero if no such work runs.
    /// </summary>
    public TimeSpan TimeToEndLeaderWork { get; set; }

    /// <summary>The use of the processor by its process, in percent of one core, and at most 100.</summary>
    public byte Load { get; set; }

    public EchoFlags Flags { get; set; }

    /// <summary>What it finds about each other member, by id. Empty while it does not measure.</summary>
    public Dictionary<int, Finding> Findings { get; } = [];

    public bool Has(EchoFlags flags) => (Flags & flags) == flags;

    public void Set(EchoFlags flag, bool isSet)
    {
        if (isSet)
            Flags |= flag;
        else
            Flags &= ~flag;
    }

    /// <summary>Whether the sender finds the leader of this term slow, and takes part in replacing it.</summary>
    public bool WantsToReplace(int leader, long term) =>
        Term == term && About(leader) == Finding.Slow && Has(EchoFlags.AgreesToReplacement);

    public Finding? About(int node) => Findings.TryGetValue(node, out Finding finding) ? finding : null;
}
