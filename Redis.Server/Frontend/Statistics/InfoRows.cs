using System.Text;

namespace Redis.Server.Frontend.Statistics;

/// <summary>A section of INFO. Default sections are included when INFO is called without arguments.</summary>
internal sealed record InfoSection(string Name, bool IsDefault, Action<StringBuilder> Write);

/// <summary>
/// The fields that optional modules add to INFO. A module registers a writer for a named insertion point, such as
/// "stats.sync". The code that builds INFO calls <see cref="Write"/> at each insertion point, so the fields appear in
/// Redis's order. All writers must be added before the node starts.
/// </summary>
internal sealed class InfoRows
{
    private readonly Dictionary<string, Action<StringBuilder>> _writers = [];

    public void Add(string place, Action<StringBuilder> write) =>
        _writers[place] = _writers.GetValueOrDefault(place) + write;

    public void Write(string place, StringBuilder text) => _writers.GetValueOrDefault(place)?.Invoke(text);
}
