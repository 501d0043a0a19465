using OptionValues = System.Collections.Immutable.ImmutableSortedDictionary<string, string>;

namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// Tells an operator's edits of the configuration file from what CONFIG REWRITE writes, for the options that have one
/// value in the whole group. An edit takes effect for the group when this node restarts, and is pending until then. A
/// rewrite must neither undo a pending edit, nor be mistaken for one.
/// </summary>
/// <param name="options">The options, just loaded.</param>
/// <param name="reload">Reads the configuration as the next start would, optionally with another file text.</param>
internal sealed class ConfiguredValues(ServerOptions options, Func<string?, ConfigurationErrors, ServerOptions> reload)
{
    // The options that CONFIG SET has set at this node since the last rewrite.
    private readonly HashSet<Option> _setHere = [];

    // By name, the values that the file and the command line gave at startup or after the last rewrite. A configured
    // value that differs from these is a pending edit.
    private OptionValues _known = ValuesOf(options.Table);

    /// <summary>The values after the last CONFIG REWRITE, without pending edits; null before the first.</summary>
    public OptionValues? Rewritten { get; private set; }

    /// <summary>The logins that the next start would try, as of the last reading. Thread-safe.</summary>
    public IReadOnlyList<(string User, string Password)> PeerLogins { get; private set; } = options.PeerLogins;

    /// <summary>The options of the next start, as of the last reading. Thread-safe.</summary>
    public ServerOptions Next { get => field ??= TryRead() ?? options; private set; }

    /// <summary>The options of the next start; null if a file is gone. Thread-safe.</summary>
    public ServerOptions? TryRead()
    {
        try
        {
            ServerOptions next = reload(null, new ConfigurationErrors());
            PeerLogins = next.PeerLogins;
            Next = next;
            return next;
        }
        catch (ConfigurationException)
        {
            return null;
        }
    }

    /// <exception cref="ConfigurationException">The next start would refuse a file with this text.</exception>
    public void Check(string fileText)
    {
        ConfigurationErrors errors = new();
        reload(fileText, errors);
        errors.ThrowIfAny();
    }

    /// <summary>Records a CONFIG SET at this node. The next rewrite saves it, even if that undoes an edit.</summary>
    public void OnSet(IEnumerable<Option> options) => _setHere.UnionWith(options);

    /// <summary>The options that were edited in the file, and whose lines a rewrite must keep.</summary>
    public HashSet<Option> FindEdits()
    {
        if (TryReload() is not { } current)
            return [];
        return [.. options.Table.All.Where(option => !_setHere.Contains(option) && IsEdited(option.Name))];

        bool IsEdited(string name) => current.GetValueOrDefault(name) != _known.GetValueOrDefault(name);
    }

    /// <summary>Called after a rewrite, so that the values that it wrote do not count as edits.</summary>
    /// <param name="edits">The result of <see cref="FindEdits"/> before the file was written.</param>
    public void OnRewritten(HashSet<Option> edits)
    {
        _setHere.Clear();
        HashSet<string> names = [.. edits.Select(option => option.Name)];
        OptionValues current = TryReload() ?? _known;

        // The edited options keep their old values here, so that the next rewrite still finds the edits.
        _known = current.RemoveRange(names).AddRange(_known.Where(pair => names.Contains(pair.Key)));
        Rewritten = _known;
    }

    private static OptionValues ValuesOf(OptionTable table) => OptionValues.Empty.WithComparers(StringComparer.Ordinal)
        .AddRange(table.All.Where(option => option.Has(OptionFlags.Group) && option.IsConfigured)
            .Select(option => KeyValuePair.Create(option.Name, option.FullText)));

    private OptionValues? TryReload() => TryRead() is { } next ? ValuesOf(next.Table) : null;
}
