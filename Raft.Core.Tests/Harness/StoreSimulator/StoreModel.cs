using System.Collections.Immutable;

namespace Raft.Core.Tests.Harness;

/// <summary>One state of a store that runs one transaction at a time. It uses nothing of the product.</summary>
internal sealed record StoreModel(
    ImmutableSortedDictionary<string, long> Items,
    ImmutableDictionary<string, (string Request, string Result)> Requests)
{
    public const string OtherRequest = "throws: another request";

    public static StoreModel Empty { get; } =
        new(ImmutableSortedDictionary.Create<string, long>(StringComparer.Ordinal), []);

    /// <summary>Returns the program's outcome, and the next state if it has written.</summary>
    public (string Outcome, StoreModel? Next) Run(StoreProgram program)
    {
        if (program.RequestId is { } id && Requests.TryGetValue(id, out (string Request, string Result) first))
            return (first.Request == program.Name ? first.Result : OtherRequest, null);

        Tables tables = new(Items);
        try
        {
            string result = program.Function(tables);
            if (program.RequestId is not null)
                return (result, new StoreModel(tables.Items, Requests.Add(program.RequestId, (program.Name, result))));

            return (result, tables.HasWritten ? this with { Items = tables.Items } : null);
        }
        catch (FormatException exception)
        {
            return ($"throws: {exception.Message}", null);
        }
    }

    private sealed class Tables(ImmutableSortedDictionary<string, long> before) : ITables
    {
        public ImmutableSortedDictionary<string, long> Items { get; private set; } = before;

        public bool HasWritten { get; private set; }

        public long? Get(string table, string key) =>
            Items.TryGetValue($"{table}:{key}", out long value) ? value : null;

        public void Set(string table, string key, long value)
        {
            Items = Items.SetItem($"{table}:{key}", value);
            HasWritten = true;
        }

        public bool Remove(string table, string key)
        {
            bool exists = Get(table, key) is not null;
            Items = Items.Remove($"{table}:{key}");
            HasWritten |= exists;
            return exists;
        }

        public IEnumerable<(string Key, long Value)> Scan(string table, string prefix, bool descending) =>
            (descending ? Items.Reverse() : Items)
                .Where(item => item.Key.StartsWith($"{table}:{prefix}", StringComparison.Ordinal))
                .Select(item => (item.Key[(table.Length + 1)..], item.Value));
    }
}
