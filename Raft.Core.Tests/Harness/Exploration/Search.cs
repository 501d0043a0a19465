using System.Globalization;

namespace Raft.Core.Tests.Harness;

/// <summary>The bounds of one exhaustive search. searches.txt lists the searches, and explains its format.</summary>
internal sealed class Search
{
    private readonly int[] _instantDisks = [];

    private Search(string name, ILookup<string, string> settings, string depth, string bounds)
    {
        (Name, Depth, Bounds) = (name, depth, bounds);
        string[] Words(string key) => [.. settings[key].SelectMany(line => line.Split(' '))];

        Members = Words("members").Select((role, index) => MemberOf(index + 1, Enum.Parse<MemberRole>(role, true)))
            .Aggregate(ClusterConfiguration.Empty, (all, member) => all.With(member));
        EncodedMembers = Members.Encode();

        // The lowest priority delays the election timer, so that elections begin with the event "campaign".
        Options = new RaftOptions
        {
            LeaseReads = Words("options").Contains("leases"),
            KeptEntries = 0,
            MaxSnapshotChunkBytes = 3,
            Priority = 0,
        };
        FirstSteps = [.. settings["first"].SelectMany(line => line.Split(", "))];
        (Milestones, Bugs) = (Words("reaches"), Words("finds"));

        int bit = 1;
        foreach (string item in bounds.Split(", "))
        {
            if (item.Split(' ') is ["faults", string count])
                Faults = Number(count);
            else if (item.Split(' ') is ["instant", .. string[] nodes])
                _instantDisks = [.. nodes.Select(Number)];
            else
                AddEvents(item, ref bit);
        }
    }

    /// <summary>The name of the configuration, which several searches with different bounds share.</summary>
    public string Name { get; }

    /// <summary>When the search runs: quick, gate or night.</summary>
    public string Depth { get; }

    public string Bounds { get; }

    public ClusterConfiguration Members { get; }

    public byte[] EncodedMembers { get; }

    public RaftOptions Options { get; }

    /// <summary>The steps that lead to the initial state.</summary>
    public string[] FirstSteps { get; }

    public List<Event> Events { get; } = [];

    /// <summary>How many messages may be lost, duplicated or overtaken on one path.</summary>
    public int Faults { get; }

    /// <summary>What must happen on some path of the configuration's searches in the gate.</summary>
    public string[] Milestones { get; }

    /// <summary>The planted bugs that those searches must find.</summary>
    public string[] Bugs { get; }

    /// <summary>A larger search fails, instead of exhausting the memory.</summary>
    public int MaxStates => Depth == "night" ? 80_000_000 : 4_000_000;

    public static IReadOnlyList<Search> ReadAll()
    {
        string file = Path.Combine(SourceTree.Root, "Raft.Core.Tests", "Harness", "Exploration", "searches.txt");
        List<Search> searches = [];
        foreach (string section in File.ReadAllText(file).ReplaceLineEndings("\n").Split("\n## ").Skip(1))
        {
            string[] lines = [.. section.Split('\n').Where(line => line is not ("" or ['#', ..]))];
            ILookup<string, string> settings =
                lines.Skip(1).Select(line => line.Split(": ", 2)).ToLookup(pair => pair[0], pair => pair[1]);
            foreach (IGrouping<string, string> setting in settings)
            {
                if (setting.Key is "quick" or "gate" or "night")
                    searches.AddRange(setting.Select(bounds => new Search(lines[0], settings, setting.Key, bounds)));
                else if (setting.Key is not ("members" or "options" or "first" or "reaches" or "finds"))
                    throw new FormatException($"Not a setting of a search: {setting.Key}");
            }
        }

        return searches;
    }

    public static int Number(string word) => int.Parse(word, CultureInfo.InvariantCulture);

    /// <summary>Whether a node syncs its log at the end of each input, instead of in steps of their own.</summary>
    public bool HasInstantDisk(int node) => _instantDisks.Contains(node);

    public override string ToString() => $"{Name}: {Bounds}";

    private static Member MemberOf(int id, MemberRole role) =>
        new(id, role != MemberRole.Learner, "", StoreId: role == MemberRole.Learner ? 0 : id) { Role = role };

    private void AddEvents(string sequence, ref int bit)
    {
        int after = 0;
        foreach (string choice in sequence.Split(" then "))
        {
            foreach (string text in choice.Split(" | "))
                Events.Add(new Event(text, bit, after));

            (after, bit) = (bit, bit << 1);
        }
    }

    /// <param name="Text">Steps that happen together.</param>
    /// <param name="Bit">Marks the event as used up. Alternatives share their bit.</param>
    /// <param name="After">The bit of the event that must have happened before, or 0.</param>
    internal sealed record Event(string Text, int Bit, int After);
}
