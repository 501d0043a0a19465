namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// maxmemory, whose default in a container is "auto": a limit that follows the container's size. CONFIG GET reports it
/// as a number. A number that the operator sets is never automatic, even if it equals that limit. It is saved by
/// CONFIG REWRITE, is shared with the group, and enables eviction.
/// </summary>
internal sealed class MaxMemoryOption(string name, string summary)
    : MemoryOption(name, 0, 0, OptionFlags.Group, summary)
{
    private const long Automatic = -1;
    private const string Word = "auto";

    private long _automaticBytes;

    /// <summary>The limit in bytes, whether automatic or set by the operator; 0 for none.</summary>
    public long Bytes => Value == Automatic ? _automaticBytes : Value;

    // The base class compares Text with DefaultText, but Text (for CONFIG GET) is a number even for "auto".
    public override bool IsDefault => Value == Default;

    /// <summary>The default as the help shows it, and as GroupOptions restores it.</summary>
    public override string DefaultText => Default == Automatic ? Word : base.DefaultText;

    /// <summary>The value that is shared with the group and compared to detect a change. It keeps "auto".</summary>
    public override string FullText => IsDefault ? DefaultText : Text;

    public override IEnumerable<string> FileLines => Value == Automatic ? [] : base.FileLines;

    /// <summary>Makes "auto" the default, and sets the limit that it stands for.</summary>
    public void SetAutomatic(long bytes)
    {
        _automaticBytes = bytes;
        SetDefault(Automatic);
    }

    protected override string? Parse(IReadOnlyList<string> words, out long value)
    {
        // "auto" restores the default: Automatic once SetAutomatic has supplied a limit, and otherwise 0 (no limit).
        value = Default;
        return words is [Word] ? null : base.Parse(words, out value);
    }

    protected override string Format(long value) => base.Format(value == Automatic ? _automaticBytes : value);
}
