namespace Raft.Core.Tests.Harness;

/// <summary>
/// Connections between processes. Frames arrive in order; a broken connection delivers only a prefix. Each node has a
/// connection to every other, and a second one for long frames. A partition may break connections or only delay their
/// frames.
/// </summary>
internal sealed class NodeNetworkModel(NodeWorld world)
{
    private readonly HashSet<(int, int)> _cuts = [];
    private readonly List<(int From, int To, Action Arrive)> _held = [];

    public bool IsCut(int from, int to) => _cuts.Contains((from, to));

    /// <summary>Blocks traffic from one node to the other until <see cref="Join"/>.</summary>
    public void Cut(int from, int to, bool breaks)
    {
        _cuts.Add((from, to));
        if (breaks && world[from].Links is { } links)
            links.Break(to);
    }

    public void Join(int from, int to)
    {
        _cuts.Remove((from, to));
        foreach ((int, int, Action Arrive) late in _held.Where(held => (held.From, held.To) == (from, to)).ToArray())
        {
            _held.Remove(late);
            late.Arrive();
        }
    }

    public void Heal()
    {
        foreach ((int from, int to) in _cuts.ToArray())
        {
            Join(from, to);
        }
    }

    /// <summary>Delivers to the other node unless the link is cut.</summary>
    public void Arrive(int from, int to, Action arrive)
    {
        if (IsCut(from, to))
            _held.Add((from, to, arrive));
        else
            arrive();
    }
}
