using System.Collections;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;

namespace Raft.Storage.Serialization;

/// <summary>
/// Finds and names the instances of one type that static readonly fields hold, such as <c>Status.Open</c>. The
/// serializer stores that name, so that a restored value can be the very same instance, and == still works.
/// </summary>
/// <remarks>
/// Reading a field runs the static constructor of its class, so the search is limited. It covers the "related" classes:
/// the type, its bases, the state machine, and the types reachable from the serialized root. In any other class, it
/// reads only "distinctive" fields, which are declared as a comparer or with a type from outside .NET.
/// </remarks>
[UnconditionalSuppressMessage("Trimming", "IL2026", Justification = TypeFacts.Trimmed)]
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = TypeFacts.Trimmed)]
internal sealed class StaticInstances
{
    private static readonly ConditionalWeakTable<Assembly, FieldInfo[]> FieldsByAssembly = [];

    private readonly Dictionary<object, string> _names = new(ReferenceEqualityComparer.Instance);
    private readonly Dictionary<string, object> _instances = [];
    private readonly HashSet<string> _singletons = [];

    public IEnumerable<object> All => _names.Keys;

    /// <summary>Null if no field holds an instance of the type.</summary>
    public static StaticInstances? Find(Type type, ShapeCatalog catalog)
    {
        StaticInstances found = new();

        // The classes of .NET are not searched. Their well-known instances come from a fixed list.
        foreach ((string name, object instance) in type.IsFramework() ? FrameworkTypes.Singletons(type) : [])
        {
            found.Add(name, instance);
            found._singletons.Add(name);
        }

        // In a command, result or dictionary value, a static array or .NET collection is stored as ordinary data. The
        // caller may reuse it as a buffer, so the replicated state must not get that very instance.
        bool isBuffer = catalog.Purpose is ImagePurpose.Value or ImagePurpose.Row
            && (type.IsArray || type.IsFramework()) && type.IsAssignableTo(typeof(IEnumerable));
        IEnumerable<FieldInfo> ofRelatedClasses = type.SelfAndBases().Union(catalog.Names.Reached)
            .Where(holder => !holder.IsFramework() && holder.Assembly != typeof(StaticInstances).Assembly)
            .SelectMany(FieldsOf);
        IEnumerable<FieldInfo> ofAnyClass = catalog.Names.Assemblies.Append(type.Assembly).Distinct()
            .Where(assembly => !assembly.IsFramework()).SelectMany(
                assembly => FieldsByAssembly.GetValue(assembly, static key => [.. DistinctiveFields(key)]));
        IEnumerable<FieldInfo> candidates = isBuffer ? []
            : ofRelatedClasses.Union(ofAnyClass).Where(one => type.IsAssignableTo(one.FieldType));
        foreach (FieldInfo field in candidates)
        {
            if (TryRead(field) is { } instance && FrameworkTypes.Nominal(instance.GetType()) == type
                && instance is not Array { Length: 0 })
            {
                string name = (field.DeclaringType == type ? "" : $"{field.DeclaringType}.") + field.SourceName();
                found.Add(name, instance);

                // The F# compiler gives this prefix to the field of a union case without data.
                if (field.Name.StartsWith("_unique_", StringComparison.Ordinal))
                    found._singletons.Add(name);
            }
        }

        return found._names.Count > 0 ? found : null;
    }

    public string? NameOf(object instance) => _names.GetValueOrDefault(instance);

    /// <summary>Finds an instance by its field's name, even if the field's class has changed its namespace.</summary>
    public object? InstanceOf(string name) => _instances.GetValueOrDefault(name) ?? FindMoved(name);

    /// <summary>
    /// Whether only the name is stored, without the content. That applies to .NET's own instances, and to a case of an
    /// F# union without data. The content of such a case is its number, which may change when cases are added.
    /// </summary>
    public bool IsSingleton(string name) => _singletons.Contains(name);

    private static IEnumerable<FieldInfo> FieldsOf(Type holder) => holder.ContainsGenericParameters ? []
        : holder.GetFields((TypeFacts.Declared & ~BindingFlags.Instance) | BindingFlags.Static)
            .Where(field => field.IsInitOnly && !field.FieldType.IsValueType);

    private static IEnumerable<FieldInfo> DistinctiveFields(Assembly assembly)
    {
        return assembly.LoadableTypes().Where(holder => !holder.IsGenerated()).SelectMany(holder =>
        {
            try
            {
                return FieldsOf(holder).Where(field => IsDistinctive(field.FieldType)).ToArray();
            }
            catch (Exception exception) when (exception is TypeLoadException or IOException)
            {
                return []; // the class refers to an assembly that is not deployed
            }
        });

        static bool IsDistinctive(Type type) => (!type.IsFramework() && !type.IsArray) || type.Is(typeof(IComparer<>))
            || type.Is(typeof(Comparer<>)) || type.Is(typeof(IEqualityComparer<>))
                || type.Is(typeof(EqualityComparer<>));
    }

    private static object? TryRead(FieldInfo field)
    {
        try
        {
            return field.GetValue(null);
        }
        catch (Exception exception) when (
            exception is TargetInvocationException or TypeInitializationException or NotSupportedException)
        {
            return null; // the program cannot have used the field either
        }
    }

    // Compares only the last two parts of the names, the class and the field. The match must be unique.
    private object? FindMoved(string name) => _instances
        .Where(known => known.Key.Split('.', '+').TakeLast(2).SequenceEqual(name.Split('.', '+').TakeLast(2)))
        .ToArray() is [var only] ? only.Value : null;

    private void Add(string name, object instance)
    {
        if (_instances.TryAdd(name, instance))
            _names.TryAdd(instance, name);
    }
}
