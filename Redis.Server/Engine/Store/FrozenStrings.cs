using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>
/// The long strings that a snapshot or digest in progress has yet to read. Each is "frozen": a copy-on-write view keeps
/// its old content while commands such as SETRANGE modify it. They are identified by their buffer and not by their key,
/// because RENAME or MOVE may give a string another key meanwhile.
/// </summary>
internal sealed class FrozenStrings
{
    private readonly List<FrozenString> _strings = [];

    public void Add(FrozenString text) => _strings.Add(text);

    public void Remove(FrozenString text) => _strings.Remove(text);

    public void Clear() => _strings.Clear();

    /// <summary>
    /// Call before a range of a string is modified in place. Copies the old bytes if a view still needs them.
    /// </summary>
    public void Save(ReadOnlySpan<byte> buffer, int start, int count)
    {
        foreach (FrozenString frozen in _strings)
        {
            if (frozen.SharesBuffer(buffer))
                frozen.Save(start, count);
        }
    }
}
