using System.Collections;
using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Raft.Storage.Serialization;

/// <summary>
/// Hashes keys by their default equality, and alike in every process. The hash codes of .NET differ between processes
/// for strings, tuples and records. A program may depend on the resulting order, so these rules are frozen.
/// Thread-safe.
/// </summary>
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = TypeFacts.Trimmed)]
internal sealed class StableKeyHash
{
    private static readonly ConcurrentDictionary<Type, Plan> Plans = new();

    private volatile bool _hasMetUnknownKey;

    private enum Method
    {
        /// <summary>The type's own hash code is the same in every process.</summary>
        Own,

        /// <summary>Two values are equal if their fields are.</summary>
        Fields,

        /// <summary>Only the type's own hash code is known to agree with its equality.</summary>
        Unknown,
    }

    /// <summary>Whether a key has needed a hash code that may differ between processes.</summary>
    public bool HasMetUnknownKey => _hasMetUnknownKey;

    /// <summary>Whether the default comparer already hashes keys of this type alike in every process.</summary>
    public static bool IsStableByDefault(Type key) => PlanOf(key).Method == Method.Own;

    /// <summary>Whether this class can do better than the default comparer, at least for some keys of a type.</summary>
    public static bool Improves(Type key) =>
        key == typeof(string) || key == typeof(object) || key.IsInterface || PlanOf(key).Method == Method.Fields;

    /// <summary>The lower 32 bits are the hash code.</summary>
    public ulong Of(object? key)
    {
        if (key is null)
            return 0;

        if (key is string text)
            return StableStringHash.Ordinal(text);

        Plan plan = PlanOf(key.GetType());
        if (plan.Method == Method.Unknown)
            _hasMetUnknownKey = true;

        if (plan.Method != Method.Fields)
            return (uint)key.GetHashCode();

        ulong hash = plan.Seed;
        foreach (FieldInfo field in plan.Fields)
            hash = SipHash.Hash(MemoryMarshal.AsBytes<ulong>([hash, Of(field.GetValue(key))]));

        return hash;
    }

    private static Plan PlanOf(Type type) => Plans.GetOrAdd(Nullable.GetUnderlyingType(type) ?? type, CreatePlan);

    private static Plan CreatePlan(Type type)
    {
        if (type != typeof(string) && type.IsScalar())
            return new Plan(Method.Own, []);

        bool isRecord = IsRecord(type);
        if (!isRecord && !IsFrameworkTuple(type) && !IsPlainStruct(type))
            return new Plan(Method.Unknown, []);

        // These two only combine the hash codes of their fields. The others add a random seed, or that of their type.
        FieldInfo[] fields = [.. type.AllFields()];
        bool addsNoSeed = type.IsValueType ? isRecord : IsFrameworkTuple(type);
        if (addsNoSeed && Array.TrueForAll(fields, field => HasOwnStableHash(field.FieldType)))
            return new Plan(Method.Own, []);

        // The name keeps apart the derived records that have equal fields.
        return new Plan(Method.Fields, fields, Seed: type.IsValueType ? 0 : StableStringHash.Ordinal(type.Name));
    }

    // A class is not examined, because it may contain itself.
    private static bool HasOwnStableHash(Type field) => field.IsValueType && IsStableByDefault(field);

    private static bool IsFrameworkTuple(Type type) => type.IsFramework() && type.IsAssignableTo(typeof(ITuple));

    // The records of F# are generated too, but compare arrays by their elements.
    private static bool IsRecord(Type type) =>
        !type.IsInterface && type != typeof(object) && !type.IsAssignableTo(typeof(IStructuralEquatable))
        && type.SelfAndBases().TakeWhile(level => level != typeof(object) && level != typeof(ValueType))
            .All(level => OwnHashMethod(level)?.IsDefined(typeof(CompilerGeneratedAttribute)) == true);

    private static bool IsPlainStruct(Type type) => type.IsValueType && OwnHashMethod(type) is null
        && !Array.Exists(
            type.GetMethods(TypeFacts.Declared), method => method.Name.EndsWith("Equals", StringComparison.Ordinal));

    private static MethodInfo? OwnHashMethod(Type type) => type.GetMethod(nameof(GetHashCode), TypeFacts.Declared, []);

    private sealed record Plan(Method Method, FieldInfo[] Fields, ulong Seed = 0);
}
