using System.Text;

namespace Redis.Server.Frontend.Configuration;

/// <summary>The registry of all options and their current values; implements CONFIG GET and CONFIG SET.</summary>
internal sealed class OptionTable
{
    private readonly List<Option> _options = [];
    private readonly Dictionary<string, Option> _byName = new(StringComparer.OrdinalIgnoreCase);
    private readonly List<(Predicate<Option> Concerns, Func<IReadOnlyList<Option>, string?> Apply)> _appliers = [];
    private readonly Lock _setLock = new();

    // The section of the next option that is added, and its position in _options.
    private OptionSection _section;
    private int _position;

    /// <summary>Raised once for each option that CONFIG SET changed, on the caller's thread.</summary>
    public event Action<Option>? Changed;

    public IReadOnlyList<Option> All => _options;

    /// <summary>
    /// Whether the node is a member of a cluster. If so, options with the FixedAfterInit flag cannot be changed.
    /// </summary>
    public bool IsMember { get; set; }

    /// <summary>Whether the running callback of <see cref="OnApply"/> is applying restored values.</summary>
    public bool IsRollingBack { get; private set; }

    public Option? Find(string name) => _byName.GetValueOrDefault(name);

    /// <summary>Starts a section. Options added after this call belong to it.</summary>
    public OptionTable BeginSection(OptionSection section)
    {
        _section = section;
        _position = _options.Count;
        return this;
    }

    /// <summary>
    /// As <see cref="BeginSection"/>, but the new options are listed before the existing option
    /// <paramref name="name"/>.
    /// </summary>
    public OptionTable BeginBefore(string name, OptionSection section)
    {
        _section = section;
        _position = _options.IndexOf(_byName[name]);
        return this;
    }

    public T Add<T>(T option) where T : Option
    {
        option.Section = _section;
        _options.Insert(_position++, option);
        _byName.Add(option.Name, option);
        if (option.Alias is not null)
            _byName.Add(option.Alias, option);
        if (option.ValkeyName is not null)
            _byName.Add(option.ValkeyName, option);
        return option;
    }

    /// <summary>The constraints between pairs of options.</summary>
    public IReadOnlyList<OptionConstraint> Constraints { get; set; } = [];

    /// <summary>
    /// Registers a callback that applies the changes of a CONFIG SET. The callback returns null on success or the
    /// reason for a failure. After a failure, the old values are restored and the callback is called again to apply
    /// them.
    /// </summary>
    /// <param name="filter">Selects the options that the callback handles.</param>
    /// <param name="apply">The callback. It receives at least one changed option.</param>
    public void OnApply(Predicate<Option> filter, Func<IReadOnlyList<Option>, string?> apply) =>
        _appliers.Add((filter, apply));

    /// <summary>
    /// Implements CONFIG GET. Each matching name or alias is returned once, in table order. An exact name is returned
    /// in the caller's spelling. Valkey's name for an option matches no glob pattern.
    /// </summary>
    /// <param name="patterns">Exact names or glob patterns.</param>
    /// <param name="withSecrets">
    /// Whether to include sensitive options; false for users who may not change options.
    /// </param>
    public List<(string Name, string Value)> Get(IReadOnlyList<string> patterns, bool withSecrets = true)
    {
        List<(string, string)> found = [];
        foreach (Option option in _options)
        {
            if (option.Has(OptionFlags.Sensitive) && !withSecrets)
                continue;
            if (MatchName(option, option.Name, patterns) is { } name)
                found.Add((name, option.Text));
            if (option.Alias is not null && MatchName(option, option.Alias, patterns) is { } alias)
                found.Add((alias, option.Text));
            if (option.ValkeyName is { } valkeyName && patterns.Contains(valkeyName, StringComparer.OrdinalIgnoreCase))
                found.Add((valkeyName, option.Text));
        }
        return found;
    }

    /// <summary>Whether <see cref="Get"/> would return an option of the whole group. Thread-safe.</summary>
    public bool MatchesGroupOption(IReadOnlyList<string> patterns) =>
        _options.Exists(option => option.Has(OptionFlags.Group) && Matches(option, patterns));

    public bool MatchesSecret(string pattern) =>
        _options.Exists(option => option.Has(OptionFlags.Sensitive) && Matches(option, [pattern]));

    public bool MatchesOnlyGroupOptions(string pattern) => MatchesGroupOption([pattern])
        && !_options.Exists(option => !option.Has(OptionFlags.Group) && Matches(option, [pattern]));

    /// <summary>Implements CONFIG SET atomically. Returns null on success, otherwise the error reply.</summary>
    /// <param name="pairs">The option names and their new values.</param>
    /// <param name="mayChangeProtected">
    /// Whether enable-protected-configs lets the caller change protected options.
    /// </param>
    public string? Set(IReadOnlyList<(string Name, string Value)> pairs, bool mayChangeProtected = false)
    {
        lock (_setLock)
        {
            List<Option> targets = [];
            string? refusal = FindTargets(pairs, mayChangeProtected, targets);
            if (refusal is not null)
                return refusal;

            object?[] oldValues = [.. targets.Select(option => option.Capture())];
            string[] oldTexts = [.. targets.Select(option => option.FullText)];
            refusal = StoreValues(pairs, targets) ?? CheckConstraints(targets);
            List<Option> changed = [.. targets.Where((option, i) => option.FullText != oldTexts[i])];
            List<Action> reapply = [];
            if (refusal is null)
            {
                // A Volatile option names a file whose content may have changed, so even the same value is applied.
                List<Option> due = targets.FindAll(one => one.Has(OptionFlags.Volatile) || changed.Contains(one));
                refusal = RunAppliers(due, reapply);
            }

            if (refusal is not null)
            {
                RollBack(targets, oldValues, reapply);
                return refusal;
            }
            foreach (Option option in changed.Distinct())
                Changed?.Invoke(option);
            return null;
        }
    }

    /// <summary>The error reply of CONFIG SET for a refused value.</summary>
    public static string Failed(string name, string reason) =>
        $"ERR CONFIG SET failed (possibly related to argument '{name}') - {reason}";

    private static bool Matches(Option option, IReadOnlyList<string> patterns) =>
        Array.Exists([option.Name, option.Alias, option.ValkeyName],
            name => name is not null && MatchName(option, name, patterns) is not null);

    private static string? MatchName(Option option, string name, IReadOnlyList<string> patterns)
    {
        foreach (string pattern in patterns)
        {
            bool isGlob = pattern.AsSpan().ContainsAny('*', '?', '[');
            if (!isGlob && name.Equals(pattern, StringComparison.OrdinalIgnoreCase))
                return pattern;
            if (isGlob && !option.Has(OptionFlags.Hidden)
                && Glob.Matches(Encoding.UTF8.GetBytes(pattern), Encoding.UTF8.GetBytes(name), ignoreCase: true))
            {
                return name;
            }
        }
        return null;
    }

    private string? FindTargets(
        IReadOnlyList<(string Name, string Value)> pairs, bool mayChangeProtected, List<Option> targets)
    {
        HashSet<string> names = new(StringComparer.OrdinalIgnoreCase);
        foreach ((string name, string value) in pairs)
        {
            Option? option = Find(name);
            if (option is null)
                return $"ERR Unknown option or number of arguments for CONFIG SET - '{name}'";
            // Tools write back the values that they have read, so these options accept that even while read-only.
            bool allowsWriteBack = option.Has(OptionFlags.NotInRedis) || option.Has(OptionFlags.FixedAfterInit);
            bool isAllowed = (allowsWriteBack && option.Text == value)
                || (IsMember && option.MemberMayChange?.Invoke(option.Text, value) == true);
            if (option.Has(OptionFlags.Immutable) && !isAllowed)
                return Failed(name, "can't set immutable config");
            if (option.Has(OptionFlags.Protected) && !mayChangeProtected)
                return Failed(name, "can't set protected config");
            if (option.Has(OptionFlags.FixedAfterInit) && IsMember && !isAllowed)
                return Failed(name, "Configuration change is not allowed after init/join for this parameter");
            if (!names.Add(name))
                return Failed(name, "duplicate parameter");
            targets.Add(option);
        }
        return null;
    }

    private static string? StoreValues(IReadOnlyList<(string Name, string Value)> pairs, List<Option> targets)
    {
        for (int i = 0; i < targets.Count; i++)
        {
            string value = pairs[i].Value;
            IReadOnlyList<string> words = targets[i].Has(OptionFlags.MultiWord) ? value.Split(' ') : [value];
            string before = targets[i].Text;
            if (targets[i].Set(words) is { } reason)
                return Failed(pairs[i].Name, reason);
            if (targets[i].Has(OptionFlags.LocatesData) && !IsSamePath(before, targets[i].Text))
            {
                return Failed(pairs[i].Name,
                    "a running node cannot move its files. Stop it, move them, and start it with the new value");
            }
        }
        return null;
    }

    private static bool IsSamePath(string one, string other) =>
        Path.TrimEndingDirectorySeparator(one) == Path.TrimEndingDirectorySeparator(other);

    /// <summary>Restores the old values, and applies them through the callbacks that have seen the new ones.</summary>
    private void RollBack(List<Option> targets, object?[] oldValues, List<Action> reapply)
    {
        for (int i = 0; i < targets.Count; i++)
            targets[i].Restore(oldValues[i]);

        IsRollingBack = true;
        try
        {
            reapply.ForEach(static apply => apply());
        }
        finally
        {
            IsRollingBack = false;
        }
    }

    private string? CheckConstraints(List<Option> targets)
    {
        foreach (OptionConstraint pair in Constraints)
        {
            if (targets.Find(pair.Involves) is { } changed && pair.Validate() is { } error)
                return Failed(changed.Name, error);
        }
        return null;
    }

    private string? RunAppliers(List<Option> changed, List<Action> reapply)
    {
        foreach ((Predicate<Option> concerns, Func<IReadOnlyList<Option>, string?> apply) in _appliers)
        {
            List<Option> own = changed.FindAll(concerns);
            if (own.Count == 0)
                continue;

            reapply.Add(() => apply(own));
            if (apply(own) is { } reason)
                return Failed(own[0].Name, reason);
        }
        return null;
    }
}
