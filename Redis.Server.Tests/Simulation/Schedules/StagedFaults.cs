using System.Globalization;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// The steps <c>at STAGE MICROSECONDS FAULT</c>. The fault happens that long after the next node has entered the
/// <see cref="RecoveryStage"/>, and the word <c>recovering</c> in it stands for that node.
/// </summary>
internal sealed class StagedFaults(SimulatedCluster cluster, Action<ServerStep> execute)
{
    public const string Recovering = "recovering";

    private readonly Dictionary<SimulatedNode, (Node Server, RecoveryStage Stage)> _stages = [];
    private readonly List<(RecoveryStage Stage, TimeSpan Delay, string[] Words)> _waiting = [];
    private int _heals;

    /// <summary>How many of the faults have happened.</summary>
    public int Count { get; private set; }

    public void Add(string[] words) => _waiting.Add((Enum.Parse<RecoveryStage>(words[0]),
        TimeSpan.FromMicroseconds(long.Parse(words[1], CultureInfo.InvariantCulture)), words[2..]));

    /// <summary>Cancels the faults that have not happened.</summary>
    public void Heal()
    {
        _waiting.Clear();
        _heals++;
    }

    /// <summary>Call it after each event of a node.</summary>
    public void Observe(SimulatedNode node)
    {
        RecoveryStage stage = RecoveryStages.Of(node.Server.Host.Replica);
        if (_stages.GetValueOrDefault(node) == (node.Server, stage))
            return;

        _stages[node] = (node.Server, stage);
        int next = _waiting.FindIndex(fault => fault.Stage == stage);
        if (next < 0)
            return;

        (_, TimeSpan delay, string[] words) = _waiting[next];
        _waiting.RemoveAt(next);
        int heals = _heals;
        cluster.Scheduler.After(delay, null, () =>
        {
            if (heals == _heals && !node.IsRemoved)
                Inject(words, node);
        });
    }

    private void Inject(string[] words, SimulatedNode node)
    {
        string number = $"{cluster.Members.ToList().IndexOf(node) + 1}";
        Count++;
        execute(new ServerStep(words[0], [.. words[1..].Select(word => word == Recovering ? number : word)]));
    }
}
