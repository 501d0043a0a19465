using System.Text;

namespace Redis.Server.Frontend;

/// <summary>notify-keyspace-events: a set of event classes, written as letters.</summary>
internal sealed class KeyspaceEventsOption(string name, OptionFlags flags, string summary)
    : Option<KeyspaceEventClasses>(name, KeyspaceEventClasses.None, flags, summary)
{
    // Ordered as Redis prints them in CONFIG GET.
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

    public override string FullText => LettersOf(Value, default);

    public override IEnumerable<string> FileLines => [$"{Name} {ConfigTokenizer.Quote(FullText)}"];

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

    // When the class A is set, Redis omits the classes n, o and c from CONFIG GET. FileLines keeps them, so that a
    // rewrite loses nothing.
    protected override string Format(KeyspaceEventClasses value) => LettersOf(value,
        KeyspaceEventClasses.New | KeyspaceEventClasses.Overwritten | KeyspaceEventClasses.TypeChanged);

    private static string LettersOf(KeyspaceEventClasses value, KeyspaceEventClasses omittedWithAll)
    {
        StringBuilder text = new();
        if ((value & KeyspaceEventClasses.All) == KeyspaceEventClasses.All)
        {
            text.Append('A');
            value &= ~(KeyspaceEventClasses.All | omittedWithAll);
        }

        foreach ((char letter, KeyspaceEventClasses bit) in Letters)
        {
            if ((value & bit) != 0)
                text.Append(letter);
        }
        return text.ToString();
    }
}
