using System.Collections.Immutable;

namespace Raft.Core.Tests.Harness;

/// <summary>One state of a store that runs one transaction at a time. It uses nothing of the product.</summary>
internal sealed record StoreModel(
    ImmutableSortedDictionary<string, long> Items,
    ImmutableDictionary<string, long> Expiries,
    ImmutableDictionary<string, (string Request, string Result)> Requests)
{
    public const string OtherRequest = "throws: another request";

    public static StoreModel Empty { get; } =
        new(ImmutableSortedDictionary.Create<string, long>(StringComparer.Ordinal), [], []);

    /// <summary>Returns the program's outcome, and the next state if it has written.</summary>
    public (string Outcome, StoreModel? Next) Run(StoreProgram program, long time = 0)
    {
        if (program.RequestId is { } id && Requests.TryGetValue(id, out (string Request, string Result) first))
            return (first.Request == program.Name ? first.Result : OtherRequest, null);

        Tables tables = new(this, time);
        try
        {
            string result = program.Function(tables);
            if (program.RequestId is { } stored)
                return (result, tables.State with { Requests = Requests.Add(stored, (program.Name, result)) });

            return (result, tables.HasWritten ? tables.State : null);
        }
        catch (FormatException exception)
        {
            return ($"throws: {exception.Message}", null);
        }
    }

    /// <summary>The state after the next keys have expired; null if none do until a time.</summary>
    public StoreModel? AfterNextExpiry(long time)
    {
        long next = Expiries.IsEmpty ? long.MaxValue : Expiries.Values.Min();
        string[] keys = [.. Expiries.Where(key => key.Value == next && next <= time).Select(key => key.Key)];
        return keys is [] ? null : this with { Items = Items.RemoveRange(keys), Expiries = Expiries.RemoveRange(keys) };
    }

    public IEnumerable<(string Key, long Value)> Scan(string table, string prefix, bool descending = false)
    {
        string start = $"{table}:{prefix}";
        return (descending ? Items.Reverse() : Items)
            .Where(item => item.Key.StartsWith(start, StringComparison.Ordinal))
            .Select(item => (item.Key[(table.Length + 1)..], item.Value));
    }

    private sealed class Tables(StoreModel before, long time) : ITables
    {
        public StoreModel State { get; private set; } = before;

        public bool HasWritten { get; private set; }

        public long? Get(string table, string key) =>
            State.Items.TryGetValue($"{table}:{key}", out long value) ? value : null;

        public void Set(string table, string key, long value, int lifetime)
        {
            string name = $"{table}:{key}";
            State = State with
            {
                Items = State.Items.SetItem(name, value),
                Expiries = lifetime == 0 ? State.Expiries.Remove(name) : State.Expiries.SetItem(name, time + lifetime),
            };
            HasWritten = true;
        }

        public bool Remove(string table, string key)
        {
            string name = $"{table}:{key}";
            bool exists = State.Items.ContainsKey(name);
            State = State with { Items = State.Items.Remove(name), Expiries = State.Expiries.Remove(name) };
            HasWritten |= exists;
            return exists;
        }

        public IEnumerable<(string Key, long Value)> Scan(string table, string prefix, bool descending) =>
            State.Scan(table, prefix, descending);

        public long Count(string table) => State.Scan(table, "").Count();

        public bool Touch(string table, string key, int lifetime)
        {
            if (Get(table, key) is not { } value)
                return false;

            Set(table, key, value, lifetime);
            return true;
        }

        public bool TrySetPerson(string key, long value, int? lifetime, bool isBadgeUnique)
        {
            const string people = PeopleBuild.TableName;
            Func<long, string?> badgeOf = PeopleIndex.Badge.KeyOf;
            string[] holders = [.. State.Scan(people, "")
                .Where(row => badgeOf(row.Value) is { } badge && badge == badgeOf(value)).Select(row => row.Key)];
            bool addsDuplicate = isBadgeUnique && holders is not [] && !holders.Contains(key);
            if (addsDuplicate || (lifetime is null && Get(people, key) is null))
                return false;

            ImmutableDictionary<string, long> expiries = State.Expiries;
            Set(people, key, value, lifetime ?? 0);
            State = lifetime is null ? State with { Expiries = expiries } : State;
            return true;
        }

        public IEnumerable<(string Key, long Value)> Query(PeopleIndex index, string from, bool descending)
        {
            IEnumerable<(string Key, long Value)> rows = State.Scan(PeopleBuild.TableName, "")
                .Where(row => string.CompareOrdinal(index.KeyOf(row.Value), from) >= 0)
                .OrderBy(row => index.KeyOf(row.Value), StringComparer.Ordinal);
            return descending ? rows.Reverse() : rows;
        }
    }
}
