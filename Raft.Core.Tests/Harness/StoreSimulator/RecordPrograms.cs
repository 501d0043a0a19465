using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>An index of the table of people, whose values are numbers below 100.</summary>
internal sealed record PeopleIndex(string Name, Func<long, string?> KeyOf, bool IsUnique)
{
    public static PeopleIndex Badge { get; } = new("badge", value => value % 10 == 0 ? null : $"{value % 10}", true);

    public static PeopleIndex Team { get; } = new("team", value => $"{value / 25}", IsUnique: false);
}

/// <summary>One build of a program, which declares some of the indexes.</summary>
internal sealed class PeopleBuild
{
    public const string TableName = "people";

    public PeopleBuild(params PeopleIndex[] indexes)
    {
        Indexes = indexes.ToDictionary(
            index => index, index => new RaftIndex<long>(index.Name, index.KeyOf, index.IsUnique));
        Table = new RaftTable<long>(TableName, [.. indexes.Select(index => Indexes[index])]);
    }

    public Dictionary<PeopleIndex, RaftIndex<long>> Indexes { get; }

    public RaftTable<long> Table { get; }

    public static PeopleBuild Draw(Random random) => random.Next(6) switch
    {
        0 or 1 => new(),
        2 => new(PeopleIndex.Team),
        3 => new(PeopleIndex.Badge),
        _ => new(PeopleIndex.Team, PeopleIndex.Badge),
    };
}

/// <summary>Generates transactions that use indexes, counts and expiries. The model answers by full scans.</summary>
internal static class RecordPrograms
{
    private const string People = PeopleBuild.TableName;

    public static StoreProgram Draw(Random random, PeopleBuild build)
    {
        string key = $"{random.Next(12):00}";
        int value = random.Next(100);
        int lifetime = random.Next(3) == 0 ? random.Next(1, StorePrograms.MaxLifetime) : 0;
        bool isUnique = build.Indexes.ContainsKey(PeopleIndex.Badge);
        PeopleIndex? index = build.Indexes.Keys.ElementAtOrDefault(random.Next(Math.Max(build.Indexes.Count, 1)));
        Page page = new($"{random.Next(5)}", Descending: random.Next(2) == 0, Length: random.Next(1, 5));
        StoreProgram program = random.Next(index is null ? 6 : 10) switch
        {
            0 or 1 => new($"hire {key} as {value}", tables => $"{tables.TrySetPerson(key, value, lifetime, isUnique)}"),
            2 => new($"move {key} to {value}", tables => $"{tables.TrySetPerson(key, value, null, isUnique)}"),
            3 => new($"fire {key}", tables => $"{tables.Remove(People, key)}"),
            4 => new($"touch {key}", tables => $"{tables.Touch(People, key, lifetime)}"),
            5 => new($"count without {key}", tables =>
                Report(tables, $"{tables.Remove(People, key)} {tables.Count(People)}")),
            6 => new($"list {index!.Name} {page}", tables => page.Of(tables, index)) { IsRead = random.Next(2) == 0 },
            7 => new($"report {index!.Name} {page}", tables => Report(tables, page.Of(tables, index))),
            8 => new($"hire {key} as {value}, and list {index!.Name} {page}", tables => string.Join(
                ' ', page.Of(tables, index), tables.TrySetPerson(key, value, lifetime, isUnique),
                page.Of(tables, index))),
            _ => new($"fire by {index!.Name} {page}", tables => string.Join(' ', tables
                .Query(index, page.From, page.Descending).Take(1).Where(row => tables.Remove(People, row.Key)))),
        };
        return program with { MayNotFit = true };
    }

    // It writes to another table, so that only the validation of its query protects it.
    private static string Report(ITables tables, string seen)
    {
        tables.Set("flags", "report", seen.Length);
        return seen;
    }

    private sealed record Page(string From, bool Descending, int Length)
    {
        public string Of(ITables tables, PeopleIndex index) =>
            string.Join(' ', tables.Query(index, From, Descending).Take(Length));
    }
}
