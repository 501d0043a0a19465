namespace Redis.Server.Engine;

/// <summary>
/// The long strings that a snapshot in progress has yet to write. They are tracked by buffer, because they may move to
/// other keys or databases meanwhile.
/// </summary>
internal sealed class FrozenStrings
{
    private readonly List<FrozenString> _strings = [];

    public void Add(FrozenString text) => _strings.Add(text);

    public void Remove(FrozenString text) => _strings.Remove(text);

    public void Clear() => _strings.Clear();

    /// <summary>Saves a range of a string for the snapshot before it is modified in place.</summary>
    public void Save(Span<byte> buffer, int start, int count)
    {
        foreach (FrozenString frozen in _strings)
        {
            if (frozen.IsIn(buffer))
                frozen.Save(start, count);
        }
    }
}
