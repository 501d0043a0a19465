using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.Serialization;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Raft.Storage.Typed;

/// <summary>
/// Names the runtime type of a value that is not of its declared type. A name is looked up only in the assemblies that
/// the program's declarations reach, and never loads one. Thread-safe.
/// </summary>
[UnconditionalSuppressMessage("Trimming", "IL2026", Justification = "A name is written only if it can be resolved.")]
[UnconditionalSuppressMessage("Trimming", "IL2057", Justification = "A name is written only if it can be resolved.")]
internal sealed class TypeNames
{
    // Bounds generic types that expand forever.
    private const int MaxInstantiations = 256;

    private const string CollectionExpressionPrefix = "<>z__";

    // The compiler emits these classes only while a program has such expressions, so a later build may lack them.
    private static readonly Type[] CollectionExpressions = Array.ConvertAll<IEnumerable<int>, Type>(
        [[1], [1, 2], [.. Enumerable.Range(0, 1).Where(int.IsPositive)]], items => items.GetType().Definition());

    private readonly JsonSerializerOptions _json;
    private readonly Dictionary<Type, int> _instantiations = [];
    private readonly ConcurrentDictionary<(Type, Type), string> _names = new();
    private readonly ConcurrentDictionary<(string, Type), Type> _types = new();

    /// <param name="json">The program's options, which may declare derived types.</param>
    /// <param name="root">The type of the state, command, result or value.</param>
    /// <param name="owner">The class of the state machine.</param>
    public TypeNames(JsonSerializerOptions json, Type root, Type owner)
    {
        _json = json;
        Reach(root);
        Reached.UnionWith(owner.SelfAndBases());
        Assemblies = [.. Reached.Concat(owner.SelfAndBases().SelectMany(level => level.GenericTypeArguments))
            .Select(type => type.Assembly).Append(Assembly.GetEntryAssembly()).OfType<Assembly>()
            .Where(assembly => assembly != typeof(TypeNames).Assembly).Distinct()];
    }

    /// <summary>The state machine's class, and the types that the root's declarations lead to.</summary>
    public HashSet<Type> Reached { get; } = [];

    public Assembly[] Assemblies { get; }

    /// <exception cref="SerializationException">A reader would not find the type.</exception>
    public string NameOf(Type type, Type declared) => _names.GetOrAdd((type, declared), static (key, self) =>
    {
        (Type type, Type declared) = key;
        string name = self.DerivedTypes(declared).FirstOrDefault(derived => derived.DerivedType == type)
            .TypeDiscriminator?.ToString() ?? type.ToString();
        return type.IsAssignableTo(declared) && self.Find(name, declared) is { } found
            && (found == type || type.Name.StartsWith(CollectionExpressionPrefix, StringComparison.Ordinal)) ? name
            : throw new SerializationException(
                $"{type.DisplayName()} is not in an assembly that the declared types reach. Declare the member with "
                + $"its own type, or add [JsonDerivedType(typeof({type.DisplayName()}))] to a base type.");
    }, this);

    /// <exception cref="SerializationException">This build has no such type.</exception>
    public Type Resolve(string name, Type declared) => _types.GetOrAdd((name, declared), static (key, self) =>
        self.Find(key.Item1, key.Item2) ?? throw new SerializationException(
            $"The data is a {key.Item1}, which this build lacks. If it was renamed, add "
            + $"[JsonDerivedType(typeof(NewName), \"{key.Item1}\")] to {key.Item2.DisplayName()}."), this);

    private static IEnumerable<Type> Components(Type type) => type.HasElementType
        ? Components(type.GetElementType()!) : type.GenericTypeArguments.SelectMany(Components).Prepend(type);

    private Type? Find(string name, Type declared)
    {
        JsonDerivedType[] derived = DerivedTypes(declared);
        if (Array.Find(derived, one => one.TypeDiscriminator?.ToString() == name).DerivedType is { } named)
            return named;

        Assembly[] assemblies = [.. Components(declared).Concat(derived.Select(one => one.DerivedType))
            .Select(type => type.Assembly).Union(Assemblies).Union(FrameworkTypes.Assemblies)];
        return Type.GetType(name, assemblyResolver: _ => null, typeResolver: (_, simple, _) =>
            assemblies.Select(assembly => assembly.GetType(simple)).Concat(CollectionExpressions)
                .FirstOrDefault(type => type?.FullName == simple));
    }

    private JsonDerivedType[] DerivedTypes(Type declared)
    {
        if (!declared.IsSealed && !declared.IsFramework())
        {
            try
            {
                if (_json.TypeInfoResolver!.GetTypeInfo(declared, _json)?.PolymorphismOptions is { } polymorphism)
                    return [.. polymorphism.DerivedTypes];
            }
            catch (Exception exception) when (
                exception is InvalidOperationException or NotSupportedException or ArgumentException)
            {
                // System.Text.Json has no contract for the type, so only its attributes count.
            }
        }

        return [.. declared.GetCustomAttributes<JsonDerivedTypeAttribute>(inherit: false).Select(
            one => one.TypeDiscriminator is { } name
                ? new JsonDerivedType(one.DerivedType, name.ToString()!) : new JsonDerivedType(one.DerivedType))];
    }

    private void Reach(Type root)
    {
        Stack<Type> open = new([root]);
        while (open.TryPop(out Type? next))
        {
            foreach (Type type in Components(next).Append(next))
            {
                if (!Reached.Add(type) || type.IsFramework() || type.HasElementType
                    || (_instantiations[type.Definition()] = _instantiations.GetValueOrDefault(type.Definition()) + 1)
                        > MaxInstantiations)
                {
                    continue;
                }

                foreach (Type part in type.AllFields().Where(field => !ObjectShape.IsIgnored(field))
                    .Select(field => field.FieldType).Concat(type.SelfAndBases())
                    .Concat(DerivedTypes(type).Select(derived => derived.DerivedType)))
                {
                    open.Push(part);
                }
            }
        }
    }
}
