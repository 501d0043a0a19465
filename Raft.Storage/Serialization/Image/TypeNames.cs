using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.Serialization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Raft.Storage.Serialization;

/// <summary>
/// Converts between types and their names in stored data. A value needs such a name if it is not of its declared type,
/// like a Dog in a field of type Animal. A name is looked up in the assemblies that the program's declarations reach,
/// and never loads one. Thread-safe.
/// </summary>
/// <remarks>
/// A name is the type's discriminator in a [JsonDerivedType], or else its full name, such as "Shop.Item[]" or
/// "Shop.Box`1[Shop.Item]". Resolve needs an exact match. FindChanged also accepts a class that has moved to another
/// namespace, or whose type arguments have changed. A type is "reached" if the root type leads to it through fields,
/// bases, type arguments or [JsonDerivedType]. The state machine's class and its bases count as reached too.
/// </remarks>
[UnconditionalSuppressMessage("Trimming", "IL2026", Justification = "A name is written only if it can be resolved.")]
[UnconditionalSuppressMessage("Trimming", "IL2057", Justification = "A name is written only if it can be resolved.")]
[UnconditionalSuppressMessage("Trimming", "IL2055", Justification = "If the code is missing, the data is refused.")]
[UnconditionalSuppressMessage("AOT", "IL3050", Justification = "If the code is missing, the data is refused.")]
internal sealed class TypeNames
{
    // Ends CollectReached for a generic type that expands forever, such as Node<T> with a field Node<List<T>>.
    private const int MaxInstantiations = 256;

    private const string CollectionExpressionPrefix = "<>z__";

    // After "IEnumerable<int> items = [1, 2]", the value is of a compiler-generated class, so stored data can name that
    // class. A later build of the program lacks it if it has no such expression left. These samples make the compiler
    // emit all three classes in this library, as a fallback: for one element, for several, and for an unknown number.
    private static readonly Type[] CollectionExpressions = Array.ConvertAll<IEnumerable<int>, Type>(
        [[1], [1, 2], [.. Enumerable.Range(0, 1).Where(int.IsPositive)]], items => items.GetType().Definition());

    private readonly JsonSerializerOptions _json;
    private readonly Dictionary<Type, int> _instantiations = [];
    private readonly ConcurrentDictionary<(Type, Type), string> _names = new();
    private readonly ConcurrentDictionary<(Type, Type), string> _shortNames = new();
    private readonly ConcurrentDictionary<(string Name, Type Declared), Type> _types = new();
    private readonly ConcurrentDictionary<(string, Type, bool), Type?> _changedTypes = new();
    private readonly ConcurrentDictionary<Type, Type[]> _concreteClasses = new();

    public TypeNames(JsonSerializerOptions json, Type root, Type owner)
    {
        _json = json;
        CollectReached(root);
        Reached.UnionWith(owner.SelfAndBases());

        // The assemblies of the reached types, the owner's type arguments and the entry point, except this library.
        Assemblies = [.. Reached.Concat(TypeArgumentsOf(owner))
            .Select(type => type.Assembly).Append(Assembly.GetEntryAssembly()).OfType<Assembly>()
            .Where(assembly => assembly != typeof(TypeNames).Assembly).Distinct()];
    }

    /// <summary>The state machine's class, and the types that the root's declarations lead to.</summary>
    public HashSet<Type> Reached { get; } = [];

    public Assembly[] Assemblies { get; }

    /// <summary>The classes outside the framework, by their names without namespace.</summary>
    public ILookup<string, Type> Classes => field ??= Assemblies.Where(assembly => !assembly.IsFramework())
        .SelectMany(TypeFacts.LoadableTypes).Where(type => !type.IsGenerated()).ToLookup(type => type.Name);

    /// <summary>The program's concrete classes that fit a declared type.</summary>
    public Type[] ClassesOf(Type declared) => _concreteClasses.GetOrAdd(declared, _ =>
        [.. Classes.SelectMany(named => named).Where(type => !type.IsAbstract && type.IsAssignableTo(declared))]);

    /// <summary>Those classes, unless the type is sealed or belongs to .NET. Generic ones are left out.</summary>
    public IEnumerable<Type> KnownSubclassesOf(Type declared) => declared.IsSealed || declared.IsFramework()
        ? [] : ClassesOf(declared).Where(type => !type.ContainsGenericParameters);

    /// <exception cref="SerializationException">A reader would not find the type.</exception>
    public string NameOf(Type type, Type declared) => _names.GetOrAdd((type, declared), static (key, self) =>
    {
        (Type type, Type declared) = key;
        string name = self.DiscriminatorOf(type, declared) ?? type.ToString();
        return self.CanResolve(name, type, declared) ? name
            : throw new SerializationException(
                $"{type.DisplayName()} is not in an assembly that the declared types reach. Declare the member with "
                + $"its own type, or add [JsonDerivedType(typeof({type.DisplayName()}))] to a base type.");
    }, this);

    /// <summary>
    /// A name that tells a class from the others that fit a declared type, and stays the same if it moves to another
    /// namespace, or is renamed and keeps its old full name as its discriminator.
    /// </summary>
    public string ShortNameOf(Type type, Type declared) => _shortNames.GetOrAdd((type, declared), static (key, self) =>
    {
        (Type type, Type declared) = key;
        string name = self.DiscriminatorOf(type, declared) ?? type.ToString();
        string last = type.IsGenericType ? name : name.Split('.', '+')[^1];
        bool isAmbiguous = self.Classes[last].Any(other => other != type && other.IsAssignableTo(declared))
            || self.JsonDerivedTypesOf(declared).Any(other => other.DerivedType != type
                && other.TypeDiscriminator?.ToString()?.Split('.', '+')[^1] == last);
        return isAmbiguous ? name : last;
    }, this);

    /// <exception cref="SerializationException">This build has no such type.</exception>
    public Type Resolve(string name, Type declared) => _types.GetOrAdd((name, declared), static (key, self) =>
        self.Find(key.Name, key.Declared) ?? throw new SerializationException(
            $"The data is a {key.Name}, which this build lacks. If it was renamed, "
            + (key.Declared.IsFramework() ? "keep a class with the old name."
                : $"add [JsonDerivedType(typeof(NewName), \"{key.Name}\")] to {key.Declared.DisplayName()}.")), this);

    /// <summary>Finds the type for a name that another build wrote; null if none fits the declared type.</summary>
    /// <remarks>
    /// The caller passes false for mayHaveMoved if the data records that the writing build had a second class with the
    /// same short name. If it had both Shop.Item and Stock.Item, a missing Shop.Item must not be read as Stock.Item.
    /// </remarks>
    public Type? FindChanged(string name, Type declared, bool mayHaveMoved) =>
        _changedTypes.GetOrAdd((name, declared, mayHaveMoved), _ =>
        {
            Type? found = Find(name, declared)
                ?? (mayHaveMoved ? Find(WithCurrentNamespaces(name, declared), declared) : null);

            // A generic class stays the same if its arguments have changed along with those of the declared type. If a
            // member was IBox<int> and is now IBox<long>, "Box`1[System.Int32]" is read as Box<long>.
            if (!declared.IsAssignableFrom(found) && name.Split('[') is [{ } definitionName, _, ..]
                && !IsArrayName(name)
                && Find(definitionName, declared) is { IsGenericTypeDefinition: true } definition
                && HaveSameArity(definition, declared))
            {
                found = definition.MakeGenericType(declared.GenericTypeArguments);
            }

            return declared.IsAssignableFrom(found) ? found : null;
        });

    private static bool HaveSameArity(Type definition, Type declared) =>
        definition.GetGenericArguments().Length == declared.GenericTypeArguments.Length;

    /// <summary>
    /// Finds the element type in the stored name of a sequence, such as Dog in "Zoo.Dog[]" or "Zoo.Pack`1[Zoo.Dog]".
    /// Here, "declared" is the declared type of the elements.
    /// </summary>
    /// <remarks>
    /// Returns null if the name does not end in a bracket, and so contains no element type; if the declared type is
    /// sealed, so that no class derives from it; or if the element type is unknown or does not fit.
    /// </remarks>
    public Type? FindElement(string? name, Type declared) => name is not [.., _, ']'] || declared.IsSealed ? null
        : FindChanged(ElementNameIn(name), declared, mayHaveMoved: true);

    private static bool IsArrayName(string name) => name[^2] == '[';

    private static string ElementNameIn(string name) =>
        IsArrayName(name) ? name[..^2] : name[(name.IndexOf('[') + 1)..^1];

    private static IEnumerable<Type> TypeArgumentsOf(Type owner) =>
        owner.SelfAndBases().SelectMany(level => level.GenericTypeArguments);

    // For List<Item[]>, these are the list itself and Item.
    private static IEnumerable<Type> NamedTypesIn(Type type) => type.HasElementType
        ? NamedTypesIn(type.GetElementType()!) : type.GenericTypeArguments.SelectMany(NamedTypesIn).Prepend(type);

    /// <summary>
    /// Rewrites a stored name for classes that have moved. If Item has moved from the namespace Shop to Stock,
    /// "Shop.Box`1[Shop.Item]" becomes "Shop.Box`1[Stock.Item]".
    /// </summary>
    private string WithCurrentNamespaces(string name, Type declared)
    {
        StringBuilder moved = new();
        foreach (Range range in name.AsSpan().SplitAny("[],"))
        {
            string part = name[range];
            bool isPartial = part != name; // as for a type argument, which need not fit the declared type
            Type[] candidates = part.Length == 0 || Find(part, declared) is not null ? []
                : [.. NamesakesOf(part).Where(type => isPartial || type.IsAssignableTo(declared))];

            // The declared type has ruled out no candidate if it is object, or if this is only a part of the name. If
            // there are several, keep those that the program's declarations reach.
            candidates = candidates.Length > 1 && (declared == typeof(object) || isPartial)
                ? Array.FindAll(candidates, Reached.Contains) : candidates;

            int separatorLength = range.End.Value < name.Length ? 1 : 0;
            moved.Append(candidates is [{ } only] ? only.FullName : part)
                .Append(name, range.End.Value, separatorLength);
        }

        return moved.ToString();
    }

    // The classes with the same short name, which follows the namespace ('.') or the enclosing class ('+').
    private IEnumerable<Type> NamesakesOf(string fullName) => Classes[fullName.Split('.', '+')[^1]];

    private string? DiscriminatorOf(Type type, Type declared) =>
        JsonDerivedTypesOf(declared).FirstOrDefault(derived => derived.DerivedType == type)
            .TypeDiscriminator?.ToString();

    // Each assembly has its own classes for collection expressions, and any of them will do.
    private bool CanResolve(string name, Type type, Type declared) =>
        type.IsAssignableTo(declared) && Find(name, declared) is { } found
        && (found == type || type.Name.StartsWith(CollectionExpressionPrefix, StringComparison.Ordinal));

    private Type? Find(string name, Type declared)
    {
        JsonDerivedType[] derived = JsonDerivedTypesOf(declared);
        if (Array.Find(derived, one => one.TypeDiscriminator?.ToString() == name).DerivedType is { } named)
            return named;

        Assembly[] assemblies = [.. NamedTypesIn(declared).Concat(derived.Select(one => one.DerivedType))
            .Select(type => type.Assembly).Union(Assemblies).Union(FrameworkTypes.Assemblies)];

        // Type.GetType parses the brackets, and asks FindIn for each class. The assembly resolver returns null, so no
        // assembly is loaded.
        return Type.GetType(
            name, assemblyResolver: _ => null, typeResolver: (_, fullName, _) => FindIn(assemblies, fullName));
    }

    private static Type? FindIn(Assembly[] assemblies, string fullName) =>
        assemblies.Select(assembly => assembly.GetType(fullName)).Concat(CollectionExpressions)
            .FirstOrDefault(type => type?.FullName == fullName);

    private JsonDerivedType[] JsonDerivedTypesOf(Type declared)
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

    private void CollectReached(Type root)
    {
        Stack<Type> open = new([root]);
        while (open.TryPop(out Type? next))
        {
            foreach (Type type in NamedTypesIn(next).Append(next))
            {
                if (!Reached.Add(type) || type.IsFramework() || type.HasElementType
                    || CountInstantiation(type) > MaxInstantiations)
                {
                    continue;
                }

                foreach (Type part in FieldBaseAndDerivedTypesOf(type))
                    open.Push(part);
            }
        }
    }

    private IEnumerable<Type> FieldBaseAndDerivedTypesOf(Type type) =>
        type.AllFields().Where(field => !ObjectShape.IsIgnored(field)).Select(field => field.FieldType)
            .Concat(type.SelfAndBases())
            .Concat(JsonDerivedTypesOf(type).Select(derived => derived.DerivedType));

    private int CountInstantiation(Type type) =>
        _instantiations[type.Definition()] = _instantiations.GetValueOrDefault(type.Definition()) + 1;
}
