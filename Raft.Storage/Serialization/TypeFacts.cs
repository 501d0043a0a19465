using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;

namespace Raft.Storage.Serialization;

[UnconditionalSuppressMessage("Trimming", "IL2067", Justification = Trimmed)]
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = Trimmed)]
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = Trimmed)]
internal static class TypeFacts
{
    public const string Trimmed = "What was trimmed is unused, so it holds no state. See ShapeCatalog.ShowsAllFields.";

    public const BindingFlags Instance = BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic;
    public const BindingFlags Declared = Instance | BindingFlags.DeclaredOnly;

    private static readonly string[] FrameworkPrefixes =
        ["System.", "Microsoft.Extensions.", "Microsoft.AspNetCore.", "Microsoft.Win32."];

    public static bool Is(this Type type, Type definition) => type.IsGenericType && type.Definition() == definition;

    public static Type Definition(this Type type) => type.IsGenericType ? type.GetGenericTypeDefinition() : type;

    public static bool IsFramework(this Type type) => type.Assembly.IsFramework();

    public static bool IsFramework(this Assembly assembly) => IsFrameworkAssembly(assembly.FullName!);

    public static bool IsFrameworkAssembly(string name) =>
        Array.Exists(FrameworkPrefixes, prefix => name.StartsWith(prefix, StringComparison.Ordinal));

    public static bool IsAsyncStream(this Type type) =>
        Array.Exists(type.GetInterfaces(), contract => contract.Is(typeof(IAsyncEnumerable<>)));

    /// <summary>Whether the compiler has generated the type, as for a closure or a collection expression.</summary>
    public static bool IsGenerated(this Type type) => type.Name[0] == '<';

    /// <summary>Whether the compiler has generated the field, as for an automatic property.</summary>
    public static bool IsGenerated(this FieldInfo field) => field.Name[0] == '<';

    public static IEnumerable<Type> SelfAndBases(this Type type)
    {
        for (Type? level = type; level is not null; level = level.BaseType)
            yield return level;
    }

    public static IEnumerable<FieldInfo> AllFields(this Type type) =>
        type.SelfAndBases().SelectMany(OwnFields);

    /// <summary>The instance fields that a type declares, except those that no code of a native program uses.</summary>
    public static IEnumerable<FieldInfo> OwnFields(this Type type) =>
        RuntimeFeature.IsDynamicCodeSupported ? type.GetFields(Declared) : type.GetFields(Declared).Where(IsCompiled);

    /// <summary>The name in the source: for a generated field, that of its property or parameter.</summary>
    /// <remarks>The compiler puts that name in angle brackets, as in <c>&lt;Name&gt;k__BackingField</c>.</remarks>
    public static string SourceName(this FieldInfo field) =>
        field.Name[0] == '<' && field.Name.LastIndexOf('>') is > 1 and int end ? field.Name[1..end] : field.Name;

    /// <summary>The automatic property that a field belongs to, or else the field.</summary>
    public static MemberInfo Declaration(this FieldInfo field)
    {
        if (!field.IsGenerated())
            return field;

        PropertyInfo[] properties = field.DeclaringType!.GetProperties(Declared | BindingFlags.Static);
        PropertyInfo? owner = Array.Find(properties, property => property.Name == field.SourceName());
        return owner ?? (MemberInfo)field;
    }

    /// <summary>An attribute of a field or of its automatic property.</summary>
    public static T? Attribute<T>(this FieldInfo field)
        where T : Attribute => field.GetCustomAttribute<T>() ?? field.Declaration().GetCustomAttribute<T>();

    /// <summary>An instance whose fields are all zero, for which no constructor has run.</summary>
    public static object Zero(this Type type) => RuntimeHelpers.GetUninitializedObject(type);

    /// <summary>A new object of the same class, whose fields have the same values.</summary>
    [UnsafeAccessor(UnsafeAccessorKind.Method, Name = nameof(MemberwiseClone))]
    public static extern object ShallowClone(this object value);

    [UnconditionalSuppressMessage("Trimming", "IL2026", Justification = Trimmed)]
    public static IEnumerable<Type> LoadableTypes(this Assembly assembly)
    {
        try
        {
            return assembly.GetTypes();
        }
        catch (ReflectionTypeLoadException partly)
        {
            return partly.Types.OfType<Type>();
        }
    }

    /// <summary>The name with its type arguments, for messages.</summary>
    public static string DisplayName(this Type type) => type.IsGenericType
        ? $"{type.Name.Split('`')[0]}<{string.Join(", ", type.GenericTypeArguments.Select(DisplayName))}>" : type.Name;

    // Probes a field by reading it without an instance. Native AOT throws NotSupportedException if it has left it out.
    private static bool IsCompiled(FieldInfo field)
    {
        try
        {
            field.GetValue(null);
            return true;
        }
        catch (Exception exception) when (exception is NotSupportedException or TargetException or ArgumentException)
        {
            return exception is not NotSupportedException; // the others complain about the missing instance
        }
    }
}
