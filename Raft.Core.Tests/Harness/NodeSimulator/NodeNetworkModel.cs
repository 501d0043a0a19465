using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// Connections between processes: what is sent on one arrives in order or, when it breaks, up to some frame. Each node
/// has its own to every other, and one more for long frames. A cut may break them, or only hold up what they carry.
/// </summary>
internal sealed class NodeNetworkModel(NodeWorld world)
{
    private readonly HashSet<(int, int)> _cuts = [];
    private readonly List<(int From, int To, Action Arrive)> _held = [];

    public bool IsCut(int from, int to) => _cuts.Contains((from, to));

    /// <summary>Nothing goes from one node to the other any more, until <see cref="Join"/>.</summary>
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

    /// <summary>Something gets to the other side, unless that is cut off.</summary>
    public void Arrive(int from, int to, Action arrive)
    {
        if (IsCut(from, to))
            _held.Add((from, to, arrive));
        else
            arrive();
    }
}
