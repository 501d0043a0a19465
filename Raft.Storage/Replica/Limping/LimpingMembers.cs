namespace Raft.Storage.Limping;

/// <summary>What is slow about a member.</summary>
internal enum LimpCause
{
    /// <summary>Its process runs, but its messages are late.</summary>
    Network,

    /// <summary>Its process is throttled or paused.</summary>
    Processor,

    /// <summary>It runs, but does not answer this member.</summary>
    Link,
}

/// <summary>A member that limps, as this member sees it.</summary>
internal readonly record struct LimpingMember(int NodeId, LimpCause Cause)
{
    /// <summary>A sentence for operators, without its full stop.</summary>
    /// <param name="observer">The id of this member.</param>
    public string Describe(int observer) => Cause switch
    {
        LimpCause.Link => FormattableString.Invariant(
            $"node {NodeId} runs but does not answer node {observer}: the link between them is broken"),
        LimpCause.Processor => FormattableString.Invariant(
            $"node {NodeId} answers later than the others: its processor is slow, or its process pauses"),
        _ => FormattableString.Invariant(
            $"node {NodeId} answers later than the others: its network is slow, or loses packets"),
    };
}

/// <summary>The members that limp, for operators. Changed under the consensus lock.</summary>
internal sealed class LimpingMembers
{
    // A fault that comes and goes gives one warning.
    private static readonly TimeSpan Hold = TimeSpan.FromSeconds(10);

    private readonly Dictionary<int, (LimpCause Cause, TimeSpan SeenAt)> _members = [];
    private volatile LimpingMember[] _current = [];

    /// <summary>In the order of their ids. Thread-safe.</summary>
    public IReadOnlyList<LimpingMember> Current => _current;

    public bool Contains(int node) => _members.ContainsKey(node);

    public void Add(LimpingMember member, TimeSpan now)
    {
        bool isKnown = _members.TryGetValue(member.NodeId, out (LimpCause Cause, TimeSpan) known);
        _members[member.NodeId] = (member.Cause, now);
        if (!isKnown || known.Cause != member.Cause)
            Publish();
    }

    public void Expire(TimeSpan now)
    {
        foreach ((int node, (LimpCause _, TimeSpan seenAt)) in _members)
        {
            if (now - seenAt > Hold && _members.Remove(node))
                Publish();
        }
    }

    private void Publish() =>
        _current = [.. _members.OrderBy(one => one.Key).Select(one => new LimpingMember(one.Key, one.Value.Cause))];
}

/// <summary>Tells a process that works hard from one that is kept from running.</summary>
/// <param name="hasRealTime">False with a test's clock, to which the use of the processor bears no relation.</param>
internal sealed class ProcessorUse(bool hasRealTime)
{
    private const double StarvedShare = 0.08;

    private static readonly TimeSpan LoadPeriod = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan TimerSlack = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan Memory = TimeSpan.FromSeconds(10);

    private (TimeSpan At, TimeSpan Used) _sample;
    private byte _load;
    private double _lateShare;

    /// <summary>Whether this process has recently lost much of its time to late timers.</summary>
    public bool IsStarved => _lateShare > StarvedShare;

    /// <inheritdoc cref="EchoReport.Load"/>
    public byte Load(TimeSpan now)
    {
        if (hasRealTime && now - _sample.At >= LoadPeriod)
        {
            TimeSpan used = Environment.CpuUsage.TotalTime;
            _load = (byte)Math.Clamp(100 * ((used - _sample.Used) / (now - _sample.At)), 0, 100);
            _sample = (now, used);
        }

        return _load;
    }

    public void OnTimer(TimeSpan wanted, TimeSpan elapsed)
    {
        double share = elapsed - wanted > TimerSlack ? (elapsed - wanted) / elapsed : 0;
        _lateShare += (share - _lateShare) * Math.Min(1, elapsed / Memory);
    }
}
