using System.Text;
using OptionValues = System.Collections.Immutable.ImmutableSortedDictionary<string, string>;

namespace Redis.Server.Replica;

/// <summary>
/// The replicated values of the options that hold for the whole group (<see cref="OptionFlags.Group"/>). A value of
/// CONFIG SET overrides the leader's configuration. It lasts until a member starts with a changed configuration of that
/// option, so that editing the files and restarting always has an effect. Apply thread only.
/// </summary>
/// <remarks>
/// A list of values is a count, then names and values, each with its length. An entry is the kind, a node id, whether
/// that node leads, its configuration, its new overrides, and its defaults. The snapshot field is a format byte, the
/// overrides, the number of configurations, and each of them after its node id.
/// </remarks>
internal sealed class GroupOptionState : ISnapshotPart
{
    /// <summary>No member has this id. It stands for the latest leader that has announced its configuration.</summary>
    public const int Leader = 0;

    private const string Field = "raft-group-options";
    private const byte Format = 1;

    private readonly SortedDictionary<int, OptionValues> _configurations = [];

    /// <summary>Raised after an entry or a snapshot has changed the state.</summary>
    public event Action? Changed;

    public static OptionValues NoValues { get; } = OptionValues.Empty.WithComparers(StringComparer.Ordinal);

    public OptionValues Overrides { get; private set; } = NoValues;

    public bool IsEmpty => _configurations.Count == 0;

    public static GroupOptionState Of(CommandContext context) =>
        context.State.Parts.Get(static _ => new GroupOptionState());

    public static byte[] BuildEntry(
        int node, bool leads, OptionValues configuration, OptionValues overrides, OptionValues defaults) =>
    [
        EntryPayload.GroupOptions, .. Encode(node), leads ? (byte)1 : (byte)0, .. Encode(configuration),
        .. Encode(overrides), .. Encode(defaults),
    ];

    /// <summary>The values other than defaults that a node has announced; null if it has not done so.</summary>
    public OptionValues? ConfigurationOf(int node) => _configurations.GetValueOrDefault(node);

    public void Apply(ReadOnlySpan<byte> payload)
    {
        ByteReader reader = new(payload, 1);
        (int node, bool leads) = (reader.Int(), reader.Byte() != 0);
        OptionValues configuration = ReadValues(ref reader), previous = ConfigurationOf(node) ?? configuration;
        OptionValues added = ReadValues(ref reader), defaults = ReadValues(ref reader);
        foreach ((string name, string value) in Overrides)
        {
            // A file that now has the override's own value was saved by CONFIG REWRITE, perhaps on this node only.
            string? configured = configuration.GetValueOrDefault(name);
            if (configured != previous.GetValueOrDefault(name)
                && (configured ?? defaults.GetValueOrDefault(name)) != value)
            {
                Overrides = Overrides.Remove(name);
            }
        }

        Overrides = Overrides.SetItems(added);
        _configurations[node] = configuration;
        if (leads)
            _configurations[Leader] = configuration;

        Changed?.Invoke();
    }

    public void Save(RdbExtras extras)
    {
        if (IsEmpty)
            return;

        extras.Add(Field,
        [
            Format, .. Encode(Overrides), .. Encode(_configurations.Count),
            .. _configurations.SelectMany(pair => Encode(pair.Key).Concat(Encode(pair.Value))),
        ]);
    }

    public void Restore(RdbExtras extras)
    {
        Overrides = NoValues;
        _configurations.Clear();
        if (extras.Find(Field) is { } bytes)
        {
            ByteReader reader = new(bytes, 0);
            if (reader.Byte() != Format)
                throw new FormatException($"{Field} has an unknown format");

            Overrides = ReadValues(ref reader);
            for (int count = reader.Count(2 * sizeof(int)); count > 0; count--)
                _configurations[reader.Int()] = ReadValues(ref reader);
        }

        Changed?.Invoke();
    }

    private static OptionValues ReadValues(ref ByteReader reader)
    {
        OptionValues values = NoValues;
        for (int count = reader.Count(2 * sizeof(int)); count > 0; count--)
            values = values.SetItem(ReadText(ref reader), ReadText(ref reader));

        return values;
    }

    private static string ReadText(ref ByteReader reader) => Encoding.UTF8.GetString(reader.Take(reader.Int()));

    private static byte[] Encode(OptionValues values) =>
        [.. Encode(values.Count), .. values.SelectMany(pair => Encode(pair.Key).Concat(Encode(pair.Value)))];

    private static byte[] Encode(string text) =>
        [.. Encode(Encoding.UTF8.GetByteCount(text)), .. Encoding.UTF8.GetBytes(text)];

    private static byte[] Encode(int number)
    {
        byte[] bytes = new byte[sizeof(int)];
        new ByteWriter(bytes).Put(number).End();
        return bytes;
    }
}
