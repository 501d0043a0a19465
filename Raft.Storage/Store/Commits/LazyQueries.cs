using System.Collections;
using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;
using Raft.Storage.Serialization;

namespace Raft.Storage.Store;

/// <summary>
/// Finds the lazy queries in a function's result that would use its transaction, such as
/// <c>seats.Select(seat => tx.TryAdd(...))</c>. Their writes would be acknowledged, and never done. Thread-safe.
/// </summary>
/// <remarks>
/// No query is run here, because the caller may rely on running it once. The lambdas of a function share one closure,
/// so only the variables count that a lambda's code names. Native AOT has no IL to show that, and there all count.
/// </remarks>
internal static class LazyQueries
{
    // A result or a closure may refer to all of the program's objects, so each search looks at the nearest ones only.
    private const int MaxObjects = 512;
    private const int MaxElements = 16;
    private const int MaxTypes = 256;

    private static readonly ConcurrentDictionary<Type, Plan?> Plans = new();
    private static readonly ConcurrentDictionary<MethodInfo, HashSet<int>> Variables = new();

    /// <summary>Whether a result is or has a query that refers to a transaction.</summary>
    public static bool AreIn<T>(T result, RaftTransaction transaction)
    {
        // The type usually tells.
        bool mayHoldCode = typeof(T).IsValueType
            ? Struct<T>.MayHoldCode : result is not null && PlanOf(result.GetType()) is not null;
        return mayHoldCode && Search(result, transaction);
    }

    private static bool Search(object? result, RaftTransaction transaction) => Reachable(result, entersCode: false)
        .Where(part => PlanOf(part.GetType())!.IsQuery)
        .Any(query => Reachable(query, entersCode: true).Any(part => part == transaction));

    private static IEnumerable<object> Reachable(object? root, bool entersCode)
    {
        HashSet<object> seen = new(ReferenceEqualityComparer.Instance);
        Queue<(object? Value, HashSet<int>? Variables)> open = new([(root, null)]);
        for (int left = MaxObjects; left > 0 && open.TryDequeue(out (object?, HashSet<int>?) next); left--)
        {
            (object? value, HashSet<int>? used) = next;
            if (value is null || PlanOf(value.GetType()) is not { } plan)
                continue;

            // Another lambda may use other variables of the same closure.
            bool isClosure = used is not null && value.GetType().IsGenerated() && !plan.IsQuery;
            if (!isClosure && !seen.Add(value))
                continue;

            yield return value;
            IEnumerable<(object?, HashSet<int>?)> parts = value switch
            {
                _ when !entersCode && (plan.IsQuery || value is Delegate) => [],
                Delegate code => [(code.Target, VariablesOf(code))],
                Array elements => elements.Cast<object?>().Take(MaxElements).Select(Unfiltered),
                _ when isClosure => plan.Fields.Where(field => used!.Contains(field.MetadataToken))
                    .Select(field => (field.GetValue(value), used)),
                _ => plan.Fields.Select(field => Unfiltered(field.GetValue(value))),
            };
            foreach ((object?, HashSet<int>?) part in parts)
                open.Enqueue(part);
        }

        static (object?, HashSet<int>?) Unfiltered(object? value) => (value, null);
    }

    /// <summary>The tokens of the fields that a lambda and its inner functions use; null if that is unknown.</summary>
    private static HashSet<int>? VariablesOf(Delegate code) =>
        RuntimeFeature.IsDynamicCodeSupported && code.Target?.GetType().IsGenerated() == true
            ? Variables.GetOrAdd(code.Method, FindVariables) : null;

    [UnconditionalSuppressMessage("Trimming", "IL2075", Justification = "The compiler's own code calls MoveNext.")]
    private static HashSet<int> FindVariables(MethodInfo lambda)
    {
        HashSet<int> fields = [];
        HashSet<MethodBase> seen = [lambda];
        for (Stack<MethodBase> open = new(seen); open.TryPop(out MethodBase? method);)
        {
            foreach ((_, MemberInfo member) in MethodBodies.OperandsOf(method))
            {
                if (member.DeclaringType is not { } holder || !holder.IsGenerated())
                    continue;

                // The body of an iterator or of an async lambda is in a class of its own.
                MethodBase? inner = holder.GetMethod("MoveNext", TypeFacts.Declared) ?? member as MethodBase;
                if (inner is not null && seen.Count < MaxTypes && seen.Add(inner))
                    open.Push(inner);

                fields.Add(member.MetadataToken);
            }
        }

        return fields;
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
    private static bool IsQuery(Type type) => (type.IsGenerated() || IsOfLinq(type))
        && (type.IsAssignableTo(typeof(IEnumerable)) || type.IsAsyncStream())
        && !type.Is(typeof(Lookup<,>)) && !type.Name.StartsWith("Grouping", StringComparison.Ordinal)
        && !type.IsAssignableTo(typeof(ICollection));

    private static bool IsOfLinq(Type type) =>
        type.Namespace?.StartsWith("System.Linq", StringComparison.Ordinal) == true;

    private static bool MayHoldCode(Type type, HashSet<Type> seen)
    {
        if (type == typeof(object) || type == typeof(RaftTransaction) || type.IsAbstract || IsQuery(type)
            || type.IsAssignableTo(typeof(Delegate)))
        {
            return true;
        }

        // The classes of .NET and of this library hold the program's objects only as their type arguments. LINQ's
        // expressions are the exception.
        bool isOpaque = (type.IsFramework() && !IsOfLinq(type)) || type.Assembly == typeof(RaftStore).Assembly;
        IEnumerable<Type> parts =
            type.HasElementType ? [type.GetElementType()!]
            : isOpaque ? type.GenericTypeArguments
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
