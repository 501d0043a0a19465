namespace Benchmarks.LibraryBenchmark.Records;

/// <summary>A row of about 200 bytes. It follows from its number, so that a reader can check what it gets.</summary>
internal sealed record Ticket(long Number, string Email, int Team, string Text)
{
    /// <summary>The tickets that exist from the start. Reads choose among them.</summary>
    public const int Initial = 100_000;

    public const int PageSize = 50;

    private const int Teams = 10;

    public static readonly string Filler = new('x', 160);

    public static long AnyNumber => Random.Shared.Next(Initial);

    /// <summary>A ticket after which its team has a full page.</summary>
    public static long AnyPageStart => Random.Shared.Next(Initial - (PageSize * Teams));

    public static Ticket Of(long number) => new(number, EmailOf(number), TeamOf(number), Filler);

    public static string KeyOf(long number) => $"{number:D9}";

    /// <summary>An odd factor permutes the numbers, so addresses are unique and arrive in no order.</summary>
    public static string EmailOf(long number) => $"{unchecked((uint)number * 2_654_435_761):x8}@example.com";

    public static int TeamOf(long number) => (int)(number % Teams);

    public static void Check(Ticket? found, long number)
    {
        if (found?.Number != number || found.Text != Filler)
            throw new InvalidDataException($"Expected ticket {number}, but got {found}.");
    }

    public static void CheckPage(List<Ticket> page, long first)
    {
        for (int place = 0; place < PageSize; place++)
            Check(page.ElementAtOrDefault(place), first + (place * Teams));
    }
}
