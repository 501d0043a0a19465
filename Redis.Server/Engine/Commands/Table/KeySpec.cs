namespace Redis.Server.Engine.Commands;

/// <summary>What a command does with keys: flags of Redis 7 key specifications.</summary>
[Flags]
internal enum KeyFlags
{
    None = 0,

    /// <summary>RO: reads the value.</summary>
    ReadOnly = 1 << 0,

    /// <summary>RW: reads and changes the value.</summary>
    ReadWrite = 1 << 1,

    /// <summary>OW: overwrites the value without reading it.</summary>
    Overwrite = 1 << 2,

    /// <summary>RM: deletes the key.</summary>
    Remove = 1 << 3,

    /// <summary>access: returns or uses the stored data.</summary>
    Access = 1 << 4,

    /// <summary>update: modifies existing data.</summary>
    Update = 1 << 5,

    /// <summary>insert: adds data without changing existing data.</summary>
    Insert = 1 << 6,

    /// <summary>delete: removes part or all of the data.</summary>
    Delete = 1 << 7,

    /// <summary>not_key: not a key, but routed like one (channels).</summary>
    NotKey = 1 << 8,

    /// <summary>incomplete: the specification does not find all keys.</summary>
    Incomplete = 1 << 9,

    /// <summary>variable_flags: the flags depend on the command's options.</summary>
    VariableFlags = 1 << 10,
}

/// <summary>How a <see cref="KeySpec"/> finds its first key.</summary>
internal enum BeginSearch
{
    /// <summary>At a fixed position.</summary>
    Index,

    /// <summary>After a keyword.</summary>
    Keyword,

    /// <summary>The position cannot be described by a specification.</summary>
    Unknown,
}

/// <summary>How a <see cref="KeySpec"/> finds the remaining keys.</summary>
internal enum FindKeys
{
    /// <summary>Up to a last key, in steps.</summary>
    Range,

    /// <summary>An argument gives the number of keys.</summary>
    KeyNum,

    /// <summary>The keys cannot be described by a specification.</summary>
    Unknown,
}

/// <summary>A Redis 7 key specification: locates some of a command's keys among its arguments.</summary>
internal sealed record KeySpec(KeyFlags Flags, BeginSearch Begin, FindKeys Find)
{
    /// <summary>
    /// For <see cref="BeginSearch.Index"/>: the position of the first key or, if the keys are counted, of the count.
    /// </summary>
    public int Position { get; init; }

    /// <summary>For <see cref="BeginSearch.Keyword"/>: the keyword that precedes the first key.</summary>
    public string Word { get; init; } = "";

    public byte[] WordBytes => field ??= System.Text.Encoding.ASCII.GetBytes(Word);

    /// <summary>
    /// The position at which the keyword search starts. A negative value searches backwards from the end.
    /// </summary>
    public int StartFrom { get; init; }

    /// <summary>
    /// For <see cref="FindKeys.Range"/>: the offset of the last key from the first. A negative value counts from the
    /// end, so -1 is the last argument.
    /// </summary>
    public int LastKey { get; init; }

    public int Step { get; init; } = 1;

    /// <summary>
    /// If <see cref="LastKey"/> is -1: only the first 1/Limit of the remaining arguments are keys. XREAD uses 2,
    /// because as many ids follow its keys. With 0 or 1, all are keys.
    /// </summary>
    public int Limit { get; init; }

    /// <summary>For <see cref="FindKeys.KeyNum"/>: the offset of the key count from <see cref="Position"/>.</summary>
    public int CountAt { get; init; }

    /// <summary>For <see cref="FindKeys.KeyNum"/>: the offset of the first key from <see cref="Position"/>.</summary>
    public int FirstKey { get; init; }
}

internal static class Keys
{
    public static KeySpec At(int position, KeyFlags flags) =>
        new(flags, BeginSearch.Index, FindKeys.Range) { Position = position };

    /// <summary>
    /// Every <paramref name="step"/>-th argument from <paramref name="position"/> to <paramref name="last"/>, which is
    /// relative to the first key, or to the end if negative.
    /// </summary>
    public static KeySpec Range(int position, int last, KeyFlags flags, int step = 1, int limit = 0) =>
        new(flags, BeginSearch.Index, FindKeys.Range)
        {
            Position = position,
            LastKey = last,
            Step = step,
            Limit = limit
        };

    /// <summary>
    /// A key count at <paramref name="position"/>, and that many keys starting <paramref name="first"/> arguments
    /// later.
    /// </summary>
    public static KeySpec Counted(int position, KeyFlags flags, int first = 1, int step = 1) =>
        new(flags, BeginSearch.Index, FindKeys.KeyNum) { Position = position, FirstKey = first, Step = step };

    /// <summary>
    /// One key after <paramref name="word"/>, which is searched for from <paramref name="startFrom"/>.
    /// </summary>
    public static KeySpec AfterKeyword(string word, int startFrom, KeyFlags flags) =>
        new(flags, BeginSearch.Keyword, FindKeys.Range) { Word = word, StartFrom = startFrom };

    /// <summary>
    /// The keys after <paramref name="word"/> up to <paramref name="last"/>, limited to the first
    /// 1/<paramref name="limit"/> of the remaining arguments (XREAD, MIGRATE).
    /// </summary>
    public static KeySpec RangeAfterKeyword(string word, int startFrom, int last, KeyFlags flags, int limit = 0) =>
        new(flags, BeginSearch.Keyword, FindKeys.Range)
        {
            Word = word,
            StartFrom = startFrom,
            LastKey = last,
            Limit = limit
        };

    /// <summary>Keys that no specification describes.</summary>
    public static KeySpec Unknown(KeyFlags flags) => new(flags, BeginSearch.Unknown, FindKeys.Unknown);
}
