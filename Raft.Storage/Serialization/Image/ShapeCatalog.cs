using System.Collections;
using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Raft.Storage.Serialization;

/// <summary>What an image is for.</summary>
internal enum ImagePurpose
{
    /// <summary>A snapshot.</summary>
    State,

    /// <summary>A command, a stored result or a dictionary value. A query in it is stored as its elements.</summary>
    Value,

    /// <summary>
    /// A value or a result in a store. It is like <see cref="Value"/>, but a reader refuses what it could read only
    /// with another meaning. That would not do for a command, which every later build must be able to replay.
    /// </summary>
    Row,

    /// <summary>A copy of a result within the process. It shares what is immutable or cannot be stored.</summary>
    Copy,
}

/// <summary>Decides the <see cref="Shape"/> of each type, from the type alone. Thread-safe.</summary>
/// <remarks>
/// A catalog serves one root type, such as the state or a command. The message of a RefusedShape continues a sentence
/// that begins with the type's name.
/// </remarks>
[UnconditionalSuppressMessage("Trimming", "IL2055", Justification = TypeFacts.Trimmed)]
[UnconditionalSuppressMessage("Trimming", "IL2060", Justification = TypeFacts.Trimmed)]
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = TypeFacts.Trimmed)]
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = TypeFacts.Trimmed)]
[UnconditionalSuppressMessage("AOT", "IL3050", Justification = "A type whose code is missing is refused.")]
internal sealed class ShapeCatalog(
    JsonSerializerOptions json, Type root, Type owner, ImagePurpose purpose, bool seesAllFields)
{
    private const string Remedy = "Use another type, give it a JsonConverter, or mark the member [JsonIgnore].";

    private readonly ConcurrentDictionary<Type, Shape> _shapes = new();
    private readonly ConcurrentDictionary<Type, Shape> _unconverted = new();
    private readonly ConcurrentDictionary<string, int> _numbers = new();
    private int _lastNumber;

    public Type Owner { get; } = owner;

    public ImagePurpose Purpose => purpose;

    public JsonSerializerOptions Json => json;

    /// <summary>The program's contracts without its converters and policies, which a later build may change.</summary>
    public JsonSerializerOptions PlainJson => field ??= CreatePlainJson();

    /// <summary>Whether any shape so far has <see cref="ObjectShape.Functions"/>.</summary>
    public bool HasFunctions { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    public TypeNames Names { get; } = new(json, root, owner);

    /// <summary>
    /// Whether reflection shows every field. Native AOT hides fields unless the project has the properties that the
    /// package sets. No attribute preserves the metadata of the Probe class, so its fields are hidden whenever the
    /// program's are.
    /// </summary>
    public static bool ShowsAllFields { get; } = Probe.IsVisible(new Probe());

    public Shape Of(Type type) =>
        _shapes.TryGetValue(type, out Shape? shape) ? shape : _shapes.GetOrAdd(type, OfPublicTypeOrCreate(type));

    /// <summary>The shape in which values were stored before the program gave their type a converter.</summary>
    public Shape WithoutConverter(Type type) => Of(type) is not ConvertedShape ? ImpliedBy(type)
        : _unconverted.GetOrAdd(type, static (key, self) => self.Create(key, usesConverter: false), this);

    /// <summary>Reads what <see cref="PackageClass"/> has written, without a converter that was added since.</summary>
    public object ReadJson(ReadOnlySpan<byte> value, Type type) =>
        JsonSerializer.Deserialize(value, PlainJson.GetTypeInfo(type))!;

    /// <summary>Interns a name as a small number, which is valid only within this catalog.</summary>
    public int NumberOf(string name) => _numbers.GetOrAdd(name, _ => Interlocked.Increment(ref _lastNumber));

    /// <summary>The shape of a declared type. For a collection interface it is that of the usual class.</summary>
    public Shape ImpliedBy(Type declared)
    {
        if (Of(declared) is not RefusedShape || !declared.IsInterface || !declared.IsFramework())
            return Of(declared);

        Type definition = declared.Definition();
        Type? usual = IsListInterface(definition) ? typeof(List<>)
            : IsSetInterface(definition) ? typeof(HashSet<>)
            : IsDictionaryInterface(definition) ? typeof(Dictionary<,>)
            : null;
        try
        {
            return usual is not null
                && Of(usual.MakeGenericType(declared.GenericTypeArguments)) is CollectionShape known
                ? known : Of(declared);
        }
        catch (NotSupportedException)
        {
            return Of(declared); // a native program that never creates this class
        }
    }

    /// <summary>The shape that a [JsonConverter] on a field or its property gives; null if there is none.</summary>
    public Shape? ConverterOf(FieldInfo field) =>
        ConverterOf(field.FieldType, field.Attribute<JsonConverterAttribute>());

    public Shape? ConverterOf(Type type, JsonConverterAttribute? attribute)
    {
        if (attribute is null)
            return null;

        JsonConverter converter = attribute.ConverterType is { } named
            ? (JsonConverter)Activator.CreateInstance(named)! : attribute.CreateConverter(type)!;
        if (!IsProgramsOwn(converter.GetType()))
            return null;

        type = converter.CanConvert(type) ? type : Nullable.GetUnderlyingType(type) ?? type;
        converter = (converter as JsonConverterFactory)?.CreateConverter(type, json) ?? converter;
        return new ConvertedShape(this, type, ContractWith(converter, type));
    }

    private static bool IsSetInterface(Type definition) =>
        definition == typeof(ISet<>) || definition == typeof(IReadOnlySet<>);

    private static bool IsDictionaryInterface(Type definition) =>
        definition == typeof(IDictionary<,>) || definition == typeof(IReadOnlyDictionary<,>);

    private static bool IsListInterface(Type definition) =>
        definition == typeof(IEnumerable<>) || definition == typeof(ICollection<>) || definition == typeof(IList<>)
        || definition == typeof(IReadOnlyCollection<>) || definition == typeof(IReadOnlyList<>);

    // Any converter from outside System.Text.Json counts as the program's. The built-in ones are ignored.
    private static bool IsProgramsOwn(Type? converter) => converter?.Assembly != typeof(JsonConverter).Assembly;

    /// <summary>Whether the program's comparer needs a delegate, which no initializer can give it.</summary>
    private static bool IsLambdaComparer(Type type) => type is { IsClass: true, IsAbstract: false }
        && !type.IsFramework() && IsComparer(type) && HasConstructorWithDelegate(type)
        && type.GetConstructor(TypeFacts.Declared, []) is null;

    private static bool IsComparer(Type type) => type.GetInterfaces().Any(
        contract => contract.Is(typeof(IComparer<>)) || contract.Is(typeof(IEqualityComparer<>)));

    private static bool HasConstructorWithDelegate(Type type) =>
        type.GetConstructors(TypeFacts.Declared).Any(constructor => constructor.GetParameters()
            .Any(parameter => parameter.ParameterType.IsAssignableTo(typeof(Delegate))));

    private static bool IsIterator(Type type) => type.IsGenerated() && type.IsAssignableTo(typeof(IEnumerator));

    private static bool HasOwnConverterAttribute(Type type) =>
        !type.IsFramework() && type.GetCustomAttribute<JsonConverterAttribute>(inherit: false) is { } attribute
        && IsProgramsOwn(attribute.ConverterType);

    private JsonTypeInfo ContractWith(JsonConverter converter, Type type) => (JsonTypeInfo)typeof(JsonMetadataServices)
        .GetMethod(nameof(JsonMetadataServices.CreateValueInfo))!.MakeGenericMethod(type)
        .Invoke(null, [json, converter])!;

    private JsonSerializerOptions CreatePlainJson()
    {
        JsonSerializerOptions plain = new()
        {
            TypeInfoResolver = json.TypeInfoResolver!.WithAddedModifier(contract =>
            {
                // Make reading fail if the JSON has data for which the class has no member.
                if (contract.Kind == JsonTypeInfoKind.Object && !contract.Properties.Any(one => one.IsExtensionData))
                    UnknownMembers.RefuseData(contract);
            }),
        };
        plain.MakeReadOnly();
        return plain;
    }

    // A framework class shares the shape of the public type that stands for it, its "nominal" type.
    private Shape OfPublicTypeOrCreate(Type type) =>
        FrameworkTypes.Nominal(type) is var nominal && nominal != type ? Of(nominal) : Create(type);

    private Shape Create(Type type, bool usesConverter = true)
    {
        Shape shape;
        try
        {
            shape = Classify(type, usesConverter);
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            shape = new RefusedShape(type, $"cannot be stored: {exception.GetBaseException().Message} {Remedy}");
        }

        // An instance in a static readonly field, such as Status.Open, is stored by name, so that == still works.
        if (!type.IsValueType && shape is not (ScalarShape or ConvertedShape))
            shape.Statics = StaticInstances.Find(type, this);

        return shape;
    }

    private Shape Classify(Type type, bool usesConverter)
    {
        if (type.IsPointer || type.IsFunctionPointer || type == typeof(Pointer))
            return new RefusedShape(type, $"is a pointer. {Remedy}");

        if (usesConverter && HasConverter(type))
        {
            return new ConvertedShape(this, type, json.TryGetTypeInfo(type, out JsonTypeInfo? info) ? info
                : throw new NotSupportedException("The context needs [JsonSerializable] for it."));
        }

        if (ScalarShape.For(type) is { } scalar)
            return scalar;

        // Such a comparer is code rather than data, so the image just says where a reader gets one.
        if (type.Is(typeof(Comparer<>)) || type.Is(typeof(EqualityComparer<>)) || IsLambdaComparer(type))
            return new CodeShape(type);

        if (!seesAllFields && type != typeof(byte[]))
        {
            return new RefusedShape(type,
                "has fields that Native AOT hides. Reference the package Raft.Storage, or set "
                + "IlcTrimMetadata to false and IlcGenerateCompleteTypeMetadata to true in the project.");
        }

        // A known collection is stored as its elements, and a type such as Uri as the parts that create it again.
        if (((Shape?)CollectionShape.For(this, type) ?? FrameworkTypes.PartsOf(this, type)) is { } known)
            return known;

        if (type.IsAbstract)
            return new RefusedShape(type, "is abstract, and the data names no other type.");

        if (ObjectShape.IsLeftOut(type) || IsIterator(type))
            return new RefusedShape(type, $"is not data. {Remedy}");

        if (type.IsDefined(typeof(InlineArrayAttribute)) || type.IsDefined(typeof(UnsafeValueTypeAttribute)))
            return FrameworkTypes.BytesOf(this, type);

        // A copy shares refused values with the original, so an exception keeps its stack trace, and a watch its node.
        if (purpose == ImagePurpose.Copy && (type.IsAssignableTo(typeof(Exception)) || type.IsAsyncStream()))
            return new RefusedShape(type, "is not copied.");

        // The rest is stored field by field. The loop checks the framework's classes among the type and its bases. One
        // that has data must be a known collection, as in "class Cart : List<Item>", or be listed as having plain
        // fields, which keep their meaning in another process.
        foreach (Type level in type.SelfAndBases().Where(level => level.IsFramework()))
        {
            if (CollectionShape.For(this, level) is MutableCollectionShape collection && !type.IsFramework())
                return new ObjectShape(this, type, collection);

            bool hasData = level == type || level.GetFields(TypeFacts.Declared).Length > 0;
            if (hasData && !FrameworkTypes.HasPlainFields(level))
                return new RefusedShape(type, $"cannot be stored exactly. {Remedy}");
        }

        return new ObjectShape(this, type, collection: null);
    }

    private bool HasConverter(Type type) =>
        json.Converters.FirstOrDefault(converter => converter.CanConvert(type)) is { } registered
            ? IsProgramsOwn(registered.GetType())
            : HasOwnConverterAttribute(type);

    private sealed class Probe
    {
        [JsonIgnore]
        private long Value { get; set; }

        // The increment is there to use the field, so that the compiler keeps it.
        [MethodImpl(MethodImplOptions.NoInlining)]
        public static bool IsVisible(object probe) => ++((Probe)probe).Value > 0
            && probe.GetType().AllFields().ToArray() is [{ } field] && ObjectShape.IsIgnored(field);
    }
}
