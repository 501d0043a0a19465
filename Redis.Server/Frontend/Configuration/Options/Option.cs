namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// A configuration option in the <see cref="OptionTable"/>: its name, accepted values and current value.
/// </summary>
internal abstract class Option(string name, OptionFlags flags, string summary)
{
    public string Name { get; } = name;

    /// <summary>Redis's alternative name for the option, such as hash-max-ziplist-entries, or null.</summary>
    public string? Alias { get; init; }

    /// <summary>Valkey's name for the option, such as primaryauth, or null. CONFIG GET globs do not match it.</summary>
    public string? ValkeyName { get; init; }

    /// <summary>
    /// Whether a member accepts this value in place of its present one, although the option is otherwise fixed. That
    /// lets CONFIG REWRITE change what a later start would found (<see cref="FoundingOptions"/>).
    /// </summary>
    public Func<string, string, bool>? MemberMayChange { get; init; }

    public OptionFlags Flags { get; } = flags;

    /// <summary>One sentence for --help and the configuration reference.</summary>
    public string Summary { get; } = summary;

    public OptionSection Section { get; set; }

    /// <summary>A description of the accepted values for help texts, such as "yes/no" or "1..65535 ms".</summary>
    public abstract string Accepts { get; }

    /// <summary>The current value as CONFIG GET returns it.</summary>
    public abstract string Text { get; }

    /// <summary>The value as CONFIG SET takes it, including what Redis omits from <see cref="Text"/>.</summary>
    public virtual string FullText => Text;

    public abstract string DefaultText { get; }

    public virtual bool IsDefault => Text == DefaultText;

    /// <summary>Whether the configuration file or the command line has set the option.</summary>
    public bool IsConfigured { get; protected set; }

    /// <summary>Whether the option has at least one of the given flags.</summary>
    public bool Has(OptionFlags flag) => (Flags & flag) != 0;

    /// <summary>
    /// Sets the value. Returns null on success; otherwise returns Redis's error text and keeps the old value.
    /// </summary>
    public abstract string? Set(IReadOnlyList<string> words);

    /// <summary>
    /// Like <see cref="Set"/>, but for startup. It accepts any well-formed value, even one that a Raft cluster does not
    /// support (such as "cluster-enabled yes"), because a later line or the command line may override it.
    /// <see cref="ValidationError"/> is checked afterwards.
    /// </summary>
    public abstract string? Load(IReadOnlyList<string> words);

    /// <summary>The reason why a Raft cluster does not support the current value, or null if it does.</summary>
    public abstract string? ValidationError { get; }

    /// <summary>Whether the words parse to the current value.</summary>
    public abstract bool MatchesValue(IReadOnlyList<string> words);

    /// <summary>
    /// Captures the current value, so that <see cref="Restore"/> can roll back a failed CONFIG SET of several options.
    /// </summary>
    public abstract object? Capture();

    public abstract void Restore(object? captured);

    /// <summary>The configuration file lines that set the current value.</summary>
    public virtual IEnumerable<string> FileLines => [$"{Name} {QuotedText}"];

    private string QuotedText => Has(OptionFlags.MultiWord)
        ? string.Join(' ', Text.Split(' ').Select(ConfigTokenizer.Quote))
        : ConfigTokenizer.Quote(Text);
}

/// <summary>An option whose value has the type <typeparamref name="T"/>.</summary>
internal abstract class Option<T>(string name, T initial, OptionFlags flags, string summary)
    : Option(name, flags, summary)
{
    /// <summary>
    /// The current value. Any thread may read it without a lock, as it is one reference or machine word.
    /// </summary>
    public T Value { get; private set; } = initial;

    public T Default { get; private set; } = initial;

    /// <summary>
    /// Changes the default for this process. The value changes too, unless it was configured explicitly.
    /// </summary>
    public void SetDefault(T value)
    {
        Default = value;
        if (!IsConfigured)
            Value = value;
    }

    public override string Text => Format(Value);

    public override string DefaultText => Format(Default);

    /// <summary>
    /// The only value that a Raft cluster supports, with the reason; null if there is no such restriction.
    /// </summary>
    public (T Value, string Because)? RequiredValue { get; init; }

    public sealed override string? ValidationError => Validate(Value);

    public sealed override string? Set(IReadOnlyList<string> words) =>
        // Each step returns an error text, or null to continue.
        Parse(words, out T value) ?? Validate(value) ?? Assign(value);

    public sealed override string? Load(IReadOnlyList<string> words)
    {
        IsConfigured = true;
        return Parse(words, out T value) ?? Assign(value);
    }

    public override bool MatchesValue(IReadOnlyList<string> words) =>
        Parse(words, out T value) is null && Format(value) == Text;

    public sealed override object? Capture() => Value;

    public sealed override void Restore(object? captured) => Value = (T)captured!;

    /// <summary>Parses a value. Returns null on success, otherwise Redis's error text.</summary>
    protected abstract string? Parse(IReadOnlyList<string> words, out T value);

    protected abstract string Format(T value);

    private string? Validate(T value) => RequiredValue is { } required && Format(value) != Format(required.Value)
        ? $"must be {ConfigTokenizer.Quote(Format(required.Value))}: {required.Because}" : null;

    private string? Assign(T value)
    {
        Value = value;
        return null;
    }
}
