using System.Collections;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;

namespace Raft.Storage.Serialization;

/// <summary>
/// The heuristics by which the serializer of release 0.4.0 (<see cref="LegacyFormat"/>) decided which fields of an
/// application's state are data. They must not change, because its snapshots and logs must be read by the same rules.
/// </summary>
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = TypeFacts.Trimmed)]
internal static class LegacyFacts
{
    /// <summary>Whether values are immutable, and Equals compares them completely.</summary>
    public static bool IsScalar(this Type type) => type.IsPrimitive || type == typeof(string) || type.IsEnum
        || type == typeof(decimal) || type == typeof(Guid) || type == typeof(DateTime) || type == typeof(TimeSpan)
        || type == typeof(DateTimeOffset) || type == typeof(DateOnly) || type == typeof(TimeOnly);

    public static bool IsIn(this Type type, string space) => type.Namespace is { } own
        && own.StartsWith(space, StringComparison.Ordinal) && (own.Length == space.Length || own[space.Length] == '.');

    public static bool IsTuple(this Type type) =>
        type.IsAssignableTo(typeof(ITuple)) || type.Is(typeof(KeyValuePair<,>));

    /// <summary>Whether a field holds no data, but a lock, a callback, a logger or the like.</summary>
    public static bool IsInfrastructure(this FieldInfo field) => field.FieldType is var type
        && (type.IsAssignableTo(typeof(Delegate)) || type.IsAssignableTo(typeof(IComparer))
            || type.Is(typeof(IComparer<>)) || type.Is(typeof(IEqualityComparer<>)) || type.Is(typeof(Lazy<>))
            || type.Is(typeof(WeakReference<>)) || type == typeof(TimeProvider) || type.IsPointer
            || type.GenericTypeArguments.Any(argument => argument.IsAssignableTo(typeof(Delegate)))
            || type.IsIn("System.Threading") || type.IsIn("System.Diagnostics") || type.IsIn("Microsoft.Extensions")
            || type.IsIn("System.Text.RegularExpressions") || type.IsIn("System.Security.Cryptography"));

    /// <summary>Whether a field caches GetHashCode, whose value is valid only in one process.</summary>
    public static bool IsHashCode(this FieldInfo field) =>
        (field.FieldType == typeof(int) || field.FieldType == typeof(int?))
        && field.Name.Contains("hash", StringComparison.OrdinalIgnoreCase)
        && HasOwnHashCode(field.DeclaringType!);

    /// <summary>Whether a member can be set after construction. IsExternalInit marks an init-only setter.</summary>
    public static bool IsAssignable(this MemberInfo member) => member is FieldInfo { IsInitOnly: false }
        || (member is PropertyInfo { SetMethod: { } setter }
            && !setter.ReturnParameter.GetRequiredCustomModifiers().Contains(typeof(IsExternalInit)));

    public static ConstructorInfo? DefaultConstructor(this Type type) => type.GetConstructor(TypeFacts.Declared, []);

    private static bool HasOwnHashCode(Type type) =>
        type.GetMethod(nameof(GetHashCode), TypeFacts.Declared, []) is { } method
        && !method.IsDefined(typeof(CompilerGeneratedAttribute));
}
