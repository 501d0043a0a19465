using System.Text;

namespace Redis.Server.Frontend.Configuration;

/// <summary>A set of event classes, written as letters, for notify-keyspace-events and change-stream-events.</summary>
internal sealed class KeyspaceEventsOption(
    string name, OptionFlags flags, string summary, EventClass initial = EventClass.None)
    : Option<EventClass>(name, initial, flags, summary)
{
    // Ordered as Redis prints them in CONFIG GET.
    private static readonly (char Letter, EventClass Class)[] Letters =
    [
        ('g', EventClass.Generic),
        ('$', EventClass.String),
        ('l', EventClass.List),
        ('s', EventClass.Set),
        ('h', EventClass.Hash),
        ('z', EventClass.SortedSet),
        ('x', EventClass.Expired),
        ('e', EventClass.Evicted),
        ('t', EventClass.Stream),
        ('d', EventClass.Module),
        ('a', EventClass.Array),
        ('n', EventClass.New),
        ('o', EventClass.Overwritten),
        ('c', EventClass.TypeChanged),
        ('K', EventClass.Keyspace),
        ('E', EventClass.Keyevent),
        ('m', EventClass.KeyMiss),
        ('S', EventClass.Subkeyspace),
        ('T', EventClass.Subkeyevent),
        ('I', EventClass.SubkeyspaceItem),
        ('V', EventClass.SubkeyspaceEvent),
    ];

    public override string Accepts => "letters of Ag$lshzxeKEtmdnocaSTIV";

    public override string FullText => LettersOf(Value, omittedWithAll: default);

    public override IEnumerable<string> FileLines => [$"{Name} {ConfigTokenizer.Quote(FullText)}"];

    protected override string? Parse(IReadOnlyList<string> words, out EventClass value)
    {
        value = EventClass.None;
        if (words.Count != 1)
            return "wrong number of arguments";
        foreach (char letter in words[0])
        {
            int index = Array.FindIndex(Letters, l => l.Letter == letter);
            if (letter == 'A')
                value |= EventClass.All;
            else if (index >= 0)
                value |= Letters[index].Class;
            else
                return "Invalid event class character. Use 'Ag$lshzxeKEtmdnocaSTIV'.";
        }
        return null;
    }

    // When A is set, Redis omits n, o and c, although A does not include them. An option that Redis lacks, such as
    // change-stream-events, keeps them.
    protected override string Format(EventClass value) => LettersOf(value,
        Has(OptionFlags.NotInRedis) ? default : EventClass.New | EventClass.Overwritten | EventClass.TypeChanged);

    private static string LettersOf(EventClass value, EventClass omittedWithAll)
    {
        StringBuilder text = new();
        if ((value & EventClass.All) == EventClass.All)
        {
            text.Append('A');
            value &= ~(EventClass.All | omittedWithAll);
        }

        foreach ((char letter, EventClass bit) in Letters)
        {
            if ((value & bit) != 0)
                text.Append(letter);
        }
        return text.ToString();
    }
}
