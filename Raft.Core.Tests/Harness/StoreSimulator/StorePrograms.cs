namespace Raft.Core.Tests.Harness;

/// <summary>What a generated transaction sees, either of the product or of the model.</summary>
internal interface ITables
{
    long? Get(string table, string key);

    void Set(string table, string key, long value, int lifetime = 0);

    bool Remove(string table, string key);

    IEnumerable<(string Key, long Value)> Scan(string table, string prefix, bool descending = false);

    long Count(string table);

    bool Touch(string table, string key, int lifetime);

    /// <summary>False for a duplicate badge. Without a lifetime, it replaces only a person who exists.</summary>
    bool TrySetPerson(string key, long value, int? lifetime, bool isBadgeUnique);

    /// <summary>The people from a key of an index on.</summary>
    IEnumerable<(string Key, long Value)> Query(PeopleIndex index, string from, bool descending);
}

/// <summary>A generated transaction. Its function returns a text, or throws a <see cref="FormatException"/>.</summary>
internal sealed record StoreProgram(string Name, Func<ITables, string> Function)
{
    /// <summary>Whether it is given to ReadAsync.</summary>
    public bool IsRead { get; init; }

    /// <summary>The id for RunOnceAsync, whose request is the name; null for RunAsync.</summary>
    public string? RequestId { get; init; }

    /// <summary>How long each run takes.</summary>
    public int Milliseconds { get; init; }

    /// <summary>Whether a full store may refuse it. All others fit into the reserve.</summary>
    public bool MayNotFit { get; init; }
}

/// <summary>Generates transactions on few keys, so that each rule of the validation often decides.</summary>
internal static class StorePrograms
{
    /// <summary>The longest lifetime of a key, in milliseconds.</summary>
    public const int MaxLifetime = 400;

    public static readonly string[] Tables =
        ["accounts", "counters", "tallies", "seats", "queue", "flags", "leases", "ballast", PeopleBuild.TableName];

    public static StoreProgram Increment { get; } = IncrementIn("counters");

    /// <summary>Competes for one of two hot tables, or for both.</summary>
    public static StoreProgram DrawHot(Random random) => random.Next(5) switch
    {
        0 or 1 => Increment,
        2 or 3 => IncrementIn("tallies"),
        _ => IncrementIn("tallies", "counters"),
    };

    public static StoreProgram Draw(Random random, int number) => random.Next(21) switch
    {
        0 or 1 => Transfer(random.Next(5), random.Next(5), random.Next(1, 9)),
        2 => Deposit(random.Next(5), random.Next(1, 4)),
        3 or 4 => DrawHot(random),
        5 => Book(random.Next(2), random.Next(6), user: random.Next(2)),
        6 => Cancel(random.Next(2), random.Next(6)),
        7 => new($"put {number}", tables => Set(tables, "queue", $"{number % 97:00}", number)) { MayNotFit = true },
        8 => Take(descending: random.Next(2) == 0),
        9 => RaiseAlone(random.Next(2)),
        10 => Lower(random.Next(2)),
        11 => Sum() with { IsRead = true },
        12 => Sum(),
        13 => Audit() with { Milliseconds = random.Next(10) == 0 ? random.Next(400) : 0 },
        14 => Acquire(number, random.Next(1, MaxLifetime)),
        15 => SetTogether(random.Next(3), random.Next(12) == 0 ? 150 : 2, random.Next(1, MaxLifetime)),
        16 => ListLeases() with { IsRead = random.Next(2) == 0 },
        17 => Fill(random.Next(12)),
        18 => Drain(),
        _ => Once(id: (number / 60 * 3) + random.Next(3), isOther: random.Next(10) == 0),
    };

    private static string Set(ITables tables, string table, string key, long value)
    {
        tables.Set(table, key, value);
        return $"{value}";
    }

    private static StoreProgram IncrementIn(params string[] names) => new($"increment {string.Join(' ', names)}",
        tables => string.Join(' ', names.Select(name => Set(tables, name, "hot", (tables.Get(name, "hot") ?? 0) + 1))));

    // An expired holder that a watch has not been told of would show beside the next one.
    private static StoreProgram Acquire(int holder, int lifetime) => new($"acquire for {holder}", tables =>
    {
        (string Key, long Value)[] present = [.. tables.Scan("leases", "holder/")];
        if (present.Length == 0)
            tables.Set("leases", $"holder/{holder}", holder, lifetime);

        return string.Join(' ', present);
    })
    { MayNotFit = true };

    // It reads nothing, and may set more keys than one commit removes.
    private static StoreProgram SetTogether(int group, int count, int lifetime) => new($"set {count}", tables =>
    {
        for (int key = 0; key < count; key++)
            tables.Set("leases", $"{group}/{key}", lifetime, lifetime);

        return "";
    })
    { MayNotFit = true };

    private static StoreProgram ListLeases() => new("list leases", tables =>
        $"{tables.Scan("leases", "").Count()} {string.Join(' ', tables.Scan("leases", "", descending: true).Take(3))}");

    private static StoreProgram Fill(int row) =>
        new($"fill {row}", tables => Set(tables, "ballast", $"{row}".PadRight(2000), row)) { MayNotFit = true };

    private static StoreProgram Drain() => new("drain", tables =>
        $"{tables.Scan("ballast", "").Take(1).Count(row => tables.Remove("ballast", row.Key))}");

    private static StoreProgram Deposit(int to, int amount) => new($"deposit {amount} to {to}", tables =>
        Set(tables, "accounts", $"{to}", (tables.Get("accounts", $"{to}") ?? 0) + amount));

    // It throws after its first write, which must then vanish.
    private static StoreProgram Transfer(int from, int to, int amount) => new($"{amount} from {from} to {to}", tables =>
    {
        Deposit(to, amount).Function(tables);
        long balance = tables.Get("accounts", $"{from}") ?? 0;
        return balance >= amount
            ? Set(tables, "accounts", $"{from}", balance - amount) : throw new FormatException($"only {balance}");
    });

    // A phantom lets a user have too many seats.
    private static StoreProgram Book(int show, int seat, int user) => new($"book {show}/{seat} for {user}", tables =>
    {
        int own = tables.Scan("seats", $"{show}/").Count(booking => booking.Value == user);
        bool isFree = tables.Get("seats", $"{show}/{seat}") is null;
        return own < 2 && isFree ? $"{own} {Set(tables, "seats", $"{show}/{seat}", user)}" : $"{own} refused";
    });

    private static StoreProgram Cancel(int show, int seat) =>
        new($"cancel {show}/{seat}", tables => $"{tables.Remove("seats", $"{show}/{seat}")}");

    // The scan ends early, so only its beginning counts.
    private static StoreProgram Take(bool descending) => new($"take {descending}", tables =>
    {
        (string Key, long Value)[] first = [.. tables.Scan("queue", "", descending).Take(2)];
        return $"{string.Join(' ', first)} {first.Length > 0 && tables.Remove("queue", first[0].Key)}";
    });

    // Write skew on an absent key raises both flags.
    private static StoreProgram RaiseAlone(int flag) => new($"raise {flag}", tables =>
        tables.Get("flags", $"{1 - flag}") is null ? Set(tables, "flags", $"{flag}", 1) : "the other is up");

    private static StoreProgram Lower(int flag) =>
        new($"lower {flag}", tables => $"{tables.Remove("flags", $"{flag}")}");

    private static StoreProgram Sum() => new("sum", tables =>
        $"{string.Join(' ', tables.Scan("accounts", ""))} {tables.Get("counters", "hot")}");

    // It reads what many others write, and sees its own write in a scan.
    private static StoreProgram Audit() => new("audit", tables =>
    {
        tables.Set("counters", "audit", tables.Scan("accounts", "").Sum(account => account.Value));
        return string.Join(' ', tables.Scan("counters", "", descending: true));
    });

    private static StoreProgram Once(int id, bool isOther) =>
        Transfer(id % 5, (id + 1) % 5, isOther ? 2 : 1) with { RequestId = $"{id}", MayNotFit = true };
}
