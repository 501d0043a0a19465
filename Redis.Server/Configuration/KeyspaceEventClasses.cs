using System.Text;

namespace Redis.Server.Configuration;

/// <summary>Classes of keyspace notifications; the letters are those of Redis's notify-keyspace-events.</summary>
[Flags]
internal enum KeyspaceEventClasses
{
    None = 0,
    Keyspace = 1 << 0,   // K
    Keyevent = 1 << 1,   // E
    Generic = 1 << 2,    // g
    String = 1 << 3,     // $
    List = 1 << 4,       // l
    Set = 1 << 5,        // s
    Hash = 1 << 6,       // h
    SortedSet = 1 << 7,  // z
    Expired = 1 << 8,    // x
    Evicted = 1 << 9,    // e
    Stream = 1 << 10,    // t
    KeyMiss = 1 << 11,   // m
    Module = 1 << 12,    // d
    New = 1 << 13,       // n
    Overwritten = 1 << 14,      // o
    TypeChanged = 1 << 15,      // c
    Array = 1 << 16,            // a: accepted, but there are no arrays
    Subkeyspace = 1 << 17,      // S
    Subkeyevent = 1 << 18,      // T
    SubkeyspaceItem = 1 << 19,  // I
    SubkeyspaceEvent = 1 << 20, // V

    /// <summary>"A": everything but key misses, and new, overwritten and retyped keys.</summary>
    All = Generic | String | List | Set | Hash | SortedSet | Expired | Evicted | Stream | Module | Array,

    /// <summary>The channels that name the fields of a hash.</summary>
    SubkeyChannels = Subkeyspace | Subkeyevent | SubkeyspaceItem | SubkeyspaceEvent,

    /// <summary>Without one of these nothing is published.</summary>
    Channels = Keyspace | Keyevent | SubkeyChannels,
}

internal sealed class KeyspaceEventsOption(string name, OptionFlags flags, string summary)
    : Option<KeyspaceEventClasses>(name, KeyspaceEventClasses.None, flags, summary)
{
    // In the order in which Redis prints them back.
    private static readonly (char Letter, KeyspaceEventClasses Class)[] Letters =
    [
        ('g', KeyspaceEventClasses.Generic),
        ('$', KeyspaceEventClasses.String),
        ('l', KeyspaceEventClasses.List),
        ('s', KeyspaceEventClasses.Set),
        ('h', KeyspaceEventClasses.Hash),
        ('z', KeyspaceEventClasses.SortedSet),
        ('x', KeyspaceEventClasses.Expired),
        ('e', KeyspaceEventClasses.Evicted),
        ('t', KeyspaceEventClasses.Stream),
        ('d', KeyspaceEventClasses.Module),
        ('a', KeyspaceEventClasses.Array),
        ('n', KeyspaceEventClasses.New),
        ('o', KeyspaceEventClasses.Overwritten),
        ('c', KeyspaceEventClasses.TypeChanged),
        ('K', KeyspaceEventClasses.Keyspace),
        ('E', KeyspaceEventClasses.Keyevent),
        ('m', KeyspaceEventClasses.KeyMiss),
        ('S', KeyspaceEventClasses.Subkeyspace),
        ('T', KeyspaceEventClasses.Subkeyevent),
        ('I', KeyspaceEventClasses.SubkeyspaceItem),
        ('V', KeyspaceEventClasses.SubkeyspaceEvent),
    ];

    public override string Accepts => "letters of Ag$lshzxeKEtmdnocaSTIV";

    public override IEnumerable<string> FileLines => [$"{Name} {Words.Quote(LettersOf(Value, default))}"];

    protected override string? Parse(IReadOnlyList<string> words, out KeyspaceEventClasses value)
    {
        value = KeyspaceEventClasses.None;
        if (words.Count != 1)
            return "wrong number of arguments";
        foreach (char letter in words[0])
        {
            int index = Array.FindIndex(Letters, l => l.Letter == letter);
            if (letter == 'A')
                value |= KeyspaceEventClasses.All;
            else if (index >= 0)
                value |= Letters[index].Class;
            else
                return "Invalid event class character. Use 'Ag$lshzxeKEtmdnocaSTIV'.";
        }
        return null;
    }

    // Beside A, Redis omits n, o and c from CONFIG GET. A file must keep them.
    protected override string Format(KeyspaceEventClasses value) => LettersOf(value,
        KeyspaceEventClasses.New | KeyspaceEventClasses.Overwritten | KeyspaceEventClasses.TypeChanged);

    private static string LettersOf(KeyspaceEventClasses value, KeyspaceEventClasses omittedBesideAll)
    {
        StringBuilder text = new();
        if ((value & KeyspaceEventClasses.All) == KeyspaceEventClasses.All)
        {
            text.Append('A');
            value &= ~(KeyspaceEventClasses.All | omittedBesideAll);
        }

        foreach ((char letter, KeyspaceEventClasses bit) in Letters)
        {
            if ((value & bit) != 0)
                text.Append(letter);
        }
        return text.ToString();
    }
}
