using System.Text;

namespace Redis.Server.Frontend;

/// <summary>
/// Fields that modules add to INFO. A module registers a writer for a named place, and the built-in sections call
/// <see cref="Write"/> when they reach that place, which keeps Redis's order of fields. All writers must be added
/// before the node starts.
/// </summary>
internal sealed class InfoRows
{
    private readonly Dictionary<string, Action<StringBuilder>> _writers = [];

    public void Add(string place, Action<StringBuilder> write) =>
        _writers[place] = _writers.GetValueOrDefault(place) + write;

    public void Write(string place, StringBuilder text) => _writers.GetValueOrDefault(place)?.Invoke(text);
}
