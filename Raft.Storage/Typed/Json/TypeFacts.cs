using System.Collections;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;

namespace Raft.Storage.Typed;

/// <summary>What reflection tells about the types of a program.</summary>
[UnconditionalSuppressMessage("Trimming", "IL2067", Justification = Trimmed)]
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = Trimmed)]
internal static class TypeFacts
{
    private const string Trimmed = "What was trimmed is unused, so it holds no state. Every round trip is verified.";

    private const BindingFlags Declared =
        BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly;

    /// <summary>Whether values are immutable, and Equals compares them completely.</summary>
    public static bool IsScalar(this Type type) => type.IsPrimitive || type == typeof(string) || type.IsEnum
        || type == typeof(decimal) || type == typeof(Guid) || type == typeof(DateTime) || type == typeof(TimeSpan)
        || type == typeof(DateTimeOffset) || type == typeof(DateOnly) || type == typeof(TimeOnly);

    public static bool IsIn(this Type type, string space) => type.Namespace is { } own
        && own.StartsWith(space, StringComparison.Ordinal) && (own.Length == space.Length || own[space.Length] == '.');

    public static bool Is(this Type type, Type definition) =>
        type.IsGenericType && type.GetGenericTypeDefinition() == definition;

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

    /// <summary>The instance fields of a type and its base types.</summary>
    public static IEnumerable<FieldInfo> AllFields(this Type type) =>
        type.GetFields(Declared).Concat(type.BaseType?.AllFields() ?? []);

    /// <summary>The name in the source: for a generated field, that of its property or parameter.</summary>
    public static string SourceName(this FieldInfo field) =>
        field.Name[0] == '<' ? field.Name[1..field.Name.LastIndexOf('>')] : field.Name;

    /// <summary>The automatic property that a field belongs to, or else the field.</summary>
    public static MemberInfo Declaration(this FieldInfo field) =>
        (field.Name[0] == '<' ? PropertyOf(field.DeclaringType!, field.SourceName()) : null) ?? (MemberInfo)field;

    public static bool IsAssignable(this MemberInfo member) => member is FieldInfo { IsInitOnly: false }
        || (member is PropertyInfo { SetMethod: { } setter }
            && !setter.ReturnParameter.GetRequiredCustomModifiers().Contains(typeof(IsExternalInit)));

    public static ConstructorInfo? DefaultConstructor(this Type type) => type.GetConstructor(Declared, []);

    public static object CreateUninitialized(this Type type) => RuntimeHelpers.GetUninitializedObject(type);

    /// <summary>The name with its type arguments, for messages.</summary>
    public static string DisplayName(this Type type) => type.IsGenericType
        ? $"{type.Name.Split('`')[0]}<{string.Join(", ", type.GenericTypeArguments.Select(DisplayName))}>" : type.Name;

    private static bool HasOwnHashCode(Type type) => type.GetMethod(nameof(GetHashCode), Declared, []) is { } method
        && !method.IsDefined(typeof(CompilerGeneratedAttribute));

    private static PropertyInfo? PropertyOf(Type type, string name) =>
        Array.Find(type.GetProperties(Declared), property => property.Name == name);
}
