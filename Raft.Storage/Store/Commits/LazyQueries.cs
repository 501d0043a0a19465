using System.Collections;
using System.Collections.Concurrent;
using System.Reflection;
using Raft.Storage.Serialization;

namespace Raft.Storage.Store;

/// <summary>
/// Finds the lazy queries in a function's result that would use its transaction, such as
/// <c>seats.Select(seat => tx.TryAdd(...))</c>. Their writes would be acknowledged, and never done. Thread-safe.
/// </summary>
/// <remarks>
/// A query that cannot reach the transaction is never run here, because the caller may rely on running it once. The
/// lambdas of a function share one closure, so a query that can reach it may still leave it alone. Only a run tells.
/// </remarks>
internal static class LazyQueries
{
    // A result or a closure may refer to all of the program's objects, so each search looks at the nearest ones only.
    private const int MaxObjectsOfResult = 65_536;
    private const int MaxObjectsOfQuery = 512;
    private const int MaxTypes = 256;
    private const int MaxNesting = 4;

    private static readonly ConcurrentDictionary<Type, Plan?> Plans = new();

    /// <summary>False if the type of a result shows that it has no query, as is usual.</summary>
    public static bool MayBeIn<T>(T result) =>
        typeof(T).IsValueType ? Struct<T>.MayHoldCode : result is not null && PlanOf(result.GetType()) is not null;

    /// <summary>The queries in a value that refer to a transaction.</summary>
    public static IEnumerable<object> Find(object? value, RaftTransaction transaction) =>
        Reachable(value, MaxObjectsOfResult, entersCode: false).Where(part => PlanOf(part.GetType())!.IsQuery
            && Reachable(part, MaxObjectsOfQuery, entersCode: true).Any(inner => inner == transaction));

    /// <summary>Whether a query in a value uses a transaction, which must have ended, and so refuses that.</summary>
    public static bool Use(object? value, RaftTransaction transaction, int nesting = 0)
    {
        foreach (object query in nesting < MaxNesting ? Find(value, transaction) : [])
        {
            try
            {
                // An asynchronous query cannot be tried.
                if (query is not IEnumerable items || items.Cast<object?>().Take(TransactionRecord.MaxReads)
                    .Any(item => MayBeIn(item) && Use(item, transaction, nesting + 1)))
                {
                    return true;
                }
            }
            catch (Exception exception) when (exception is not OutOfMemoryException)
            {
                // The caller gets any other exception when it runs the query.
            }
        }

        return transaction.WasUsedAfterItsEnd;
    }

    private static IEnumerable<object> Reachable(object? root, int limit, bool entersCode)
    {
        HashSet<object> seen = new(ReferenceEqualityComparer.Instance);
        Queue<object?> open = new([root]);
        for (int left = limit; left > 0 && open.TryDequeue(out object? value); left--)
        {
            if (value is null || PlanOf(value.GetType()) is not { } plan || !seen.Add(value))
                continue;

            yield return value;
            IEnumerable<object?> parts = value switch
            {
                _ when !entersCode && (plan.IsQuery || value is Delegate) => [],
                Delegate code => [code.Target],
                Array elements => elements.Cast<object?>().Take(limit / 16),
                _ => plan.Fields.Select(field => field.GetValue(value)),
            };
            foreach (object? part in parts.Take(left - open.Count))
                open.Enqueue(part);
        }
    }

    /// <summary>Null for a type whose values lead to no query, and to no transaction.</summary>
    private static Plan? PlanOf(Type type) => Plans.GetOrAdd(type, static type =>
    {
        if (!MayHoldCode(type, []))
            return null;

        IEnumerable<FieldInfo> fields = type == typeof(RaftTransaction) ? [] : type.AllFields();
        return new Plan(IsQuery(type), [.. fields.Where(field => MayHoldCode(field.FieldType, []))]);
    });

    // The compiler generates the class of an iterator. LINQ's lookups and groups are collections like any other.
    private static bool IsQuery(Type type) => (type.IsGenerated() || type.Namespace == typeof(Enumerable).Namespace)
        && (type.IsAssignableTo(typeof(IEnumerable)) || type.IsAsyncStream())
        && !type.Is(typeof(Lookup<,>)) && !type.Name.StartsWith("Grouping", StringComparison.Ordinal)
        && !type.IsAssignableTo(typeof(ICollection));

    private static bool MayHoldCode(Type type, HashSet<Type> seen)
    {
        if (type == typeof(object) || type == typeof(RaftTransaction) || type.IsAbstract || IsQuery(type)
            || type.IsAssignableTo(typeof(Delegate)))
        {
            return true;
        }

        // The classes of .NET and of this library hold the program's objects only as their type arguments.
        IEnumerable<Type> parts =
            type.HasElementType ? [type.GetElementType()!]
            : type.IsFramework() || type.Assembly == typeof(RaftStore).Assembly ? type.GenericTypeArguments
            : type.AllFields().Select(field => field.FieldType);
        return seen.Count < MaxTypes && seen.Add(type) && parts.Any(part => MayHoldCode(part, seen));
    }

    /// <param name="IsQuery">Whether the type's values run code when they are enumerated.</param>
    /// <param name="Fields">Those that may lead to a query or a transaction.</param>
    private sealed record Plan(bool IsQuery, FieldInfo[] Fields);

    private static class Struct<T>
    {
        public static readonly bool MayHoldCode = PlanOf(typeof(T)) is not null;
    }
}
