namespace Redis.Server.Tests.Chaos.ListAppend;

/// <summary>
/// The order in which values were appended to one list, taken from the longest read. Values are only appended, so every
/// valid read is a prefix of it.
/// </summary>
internal sealed class ListVersions
{
    private readonly Dictionary<int, int> _places = [];

    public ListVersions(string key, int[] longest)
    {
        (Key, Values) = (key, longest);
        for (int i = 0; i < longest.Length; i++)
            _places.TryAdd(longest[i], i);
    }

    public string Key { get; }

    public int[] Values { get; }

    /// <summary>The position of a value, or -1 if no read saw it.</summary>
    public int PlaceOf(int value) => _places.GetValueOrDefault(value, -1);

    public static Dictionary<string, ListVersions> Of(IEnumerable<ListTransaction> transactions) => transactions
        .SelectMany(transaction => transaction.Steps)
        .GroupBy(step => step.Key)
        .ToDictionary(steps => steps.Key,
            steps => new ListVersions(steps.Key,
                steps.Select(step => step.Read ?? []).MaxBy(read => read.Length) ?? []));
}
