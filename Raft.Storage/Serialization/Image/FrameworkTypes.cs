using System.Collections;
using System.Collections.Concurrent;
using System.Collections.Frozen;
using System.Collections.Immutable;
using System.Collections.ObjectModel;
using System.Collections.Specialized;
using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;
using System.Dynamic;
using System.Globalization;
using System.Net;
using System.Numerics;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;

namespace Raft.Storage.Serialization;

/// <summary>
/// The closed lists of the framework's classes that can be stored, besides collections. The fields of any other may
/// hold hash codes, handles or caches that mean nothing in another process, so it is refused.
/// </summary>
/// <remarks>
/// A listed type is stored in one of three ways: as its fields, as the name of a shared instance (Singletons), or as
/// its parts, which are the arguments that create it again.
/// </remarks>
[UnconditionalSuppressMessage("Trimming", "IL2067", Justification = Kept)]
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = Kept)]
[UnconditionalSuppressMessage("AOT", "IL3050", Justification = "The type has a member of this array type.")]
internal static class FrameworkTypes
{
    private const string Kept = "The DynamicDependency attributes keep these members.";

    private const DynamicallyAccessedMemberTypes Used = DynamicallyAccessedMemberTypes.PublicConstructors
        | DynamicallyAccessedMemberTypes.PublicMethods | DynamicallyAccessedMemberTypes.PublicProperties
        | DynamicallyAccessedMemberTypes.PublicFields | DynamicallyAccessedMemberTypes.NonPublicFields;

    private static readonly HashSet<Type> PlainClasses =
    [
        typeof(object), typeof(LinkedList<>), typeof(LinkedListNode<>), typeof(Collection<>),
        typeof(KeyedCollection<,>), typeof(ObservableCollection<>), typeof(ReadOnlyCollection<>),
        typeof(ReadOnlyDictionary<,>), typeof(ReadOnlySet<>), typeof(ReadOnlyObservableCollection<>),
        typeof(Dictionary<,>.KeyCollection), typeof(Dictionary<,>.ValueCollection), typeof(StrongBox<>),
        typeof(Random), typeof(SortedList), typeof(Comparer), typeof(CollectionBase), typeof(DictionaryBase),
        typeof(SortedDictionary<,>.KeyCollection), typeof(SortedDictionary<,>.ValueCollection),
        typeof(ImmutableArray<>.Builder), typeof(DnsEndPoint),
    ];

    // These are listed by name, so that a program without them does not load or link their assemblies.
    private static readonly HashSet<string> PlainClassNames =
    [
        "System.Net.Mail.MailAddress", "System.Security.Claims.Claim", "System.Security.Claims.ClaimsIdentity",
        "System.Security.Claims.ClaimsPrincipal", "System.Xml.Linq.XDeclaration", "System.Xml.Linq.XObject",
        "System.Xml.Linq.XAttribute", "System.Xml.Linq.XNode", "System.Xml.Linq.XContainer", "System.Xml.Linq.XElement",
        "System.Xml.Linq.XDocument", "System.Xml.Linq.XDocumentType", "System.Xml.Linq.XText", "System.Xml.Linq.XCData",
        "System.Xml.Linq.XComment", "System.Xml.Linq.XProcessingInstruction",
    ];

    // Their instances have internal classes, whose names must not be stored.
    private static readonly HashSet<Type> PublicBases =
    [
        typeof(FrozenSet<>), typeof(FrozenDictionary<,>), typeof(StringComparer), typeof(Comparer<>),
        typeof(EqualityComparer<>), typeof(Type), typeof(JsonValue), typeof(IPAddress), typeof(Encoding),
        typeof(TimeProvider),
    ];

    // The framework's structs count as plain, except these.
    private static readonly HashSet<Type> ValidInOneProcess =
        [typeof(HashCode), typeof(GCHandle), typeof(Vector<>), typeof(RuntimeTypeHandle)];

    private static JsonDocumentOptions AnyDepth => ImageFormat.AnyDepth;

    public static IEnumerable<Assembly> Assemblies => new[]
    {
        typeof(object), typeof(LinkedList<>), typeof(Stack), typeof(ObservableCollection<>), typeof(FrozenSet),
        typeof(ConcurrentBag<>), typeof(BigInteger), typeof(Uri), typeof(IPAddress),
        typeof(Regex), typeof(JsonNode), typeof(ExpandoObject), typeof(NameValueCollection), typeof(ILookup<,>),
    }.Select(type => type.Assembly);

    /// <summary>
    /// The public type that stands for a runtime type: one of PublicBases, the ILookup or IGrouping of one of LINQ's
    /// classes, or else the type itself.
    /// </summary>
    public static Type Nominal(Type type) => !type.IsFramework() ? type
        : type.SelfAndBases().FirstOrDefault(level => PublicBases.Contains(level.Definition()))
            ?? Lookups.InterfaceOf(type) ?? type;

    public static bool HasPlainFields(Type type) => type.IsValueType
        ? !ValidInOneProcess.Contains(type.Definition())
        : IsPlainClass(type);

    /// <summary>
    /// Whether a value stays valid if another version of .NET has more fields in its type, and those are zero. Any
    /// other class may rely on its constructor.
    /// </summary>
    public static bool MayGainFields(Type type) => type.IsValueType || type.IsAssignableTo(typeof(Exception));

    /// <summary>The instances that the framework shares, by the names of their public members.</summary>
    [DynamicDependency(Used, typeof(Comparer<>))]
    [DynamicDependency(Used, typeof(EqualityComparer<>))]
    public static IEnumerable<(string Name, object Instance)> Singletons(Type type) =>
        type.Is(typeof(Comparer<>)) || type.Is(typeof(EqualityComparer<>))
            ? [("Default", type.GetProperty("Default")!.GetValue(null)!)]
            : new (string Name, object Instance)[]
            {
                ("Ordinal", StringComparer.Ordinal), ("OrdinalIgnoreCase", StringComparer.OrdinalIgnoreCase),
                ("InvariantCulture", StringComparer.InvariantCulture),
                ("InvariantCultureIgnoreCase", StringComparer.InvariantCultureIgnoreCase),
                ("Instance", ReferenceEqualityComparer.Instance), ("InvariantCulture", CultureInfo.InvariantCulture),
                ("Utc", TimeZoneInfo.Utc), ("System", TimeProvider.System), ("Value", DBNull.Value),
                ("UTF8", Encoding.UTF8), ("ASCII", Encoding.ASCII), ("Unicode", Encoding.Unicode),
                ("Any", IPAddress.Any), ("Loopback", IPAddress.Loopback), ("Broadcast", IPAddress.Broadcast),
                ("IPv6Any", IPAddress.IPv6Any), ("IPv6Loopback", IPAddress.IPv6Loopback),
            }.Where(known => Nominal(known.Instance.GetType()) == type);

    /// <summary>
    /// Null unless the type is stored as its parts. Each case gives the types of the parts, a function that splits a
    /// value into them, and one that joins them again.
    /// </summary>
    public static PartsShape? PartsOf(ShapeCatalog catalog, Type type)
    {
        if (type.IsGenericType)
            return GenericPartsOf(catalog, type) ?? Lookups.PartsOf(catalog, type);

        // Equal XML names must be the same object, so they are restored through Get.
        if (type.FullName is "System.Xml.Linq.XName" or "System.Xml.Linq.XNamespace")
        {
            MethodInfo get = type.GetMethod("Get", [typeof(string)])
                ?? throw new NotSupportedException("Its method Get was trimmed.");
            return Of<object>(
                [typeof(string)], name => [name.ToString()], parts => get.Invoke(null, parts)!, canChange: false);
        }

        if (IsConcreteJsonNode(type))
        {
            // A node in a state keeps its place in its tree, which may be stored through other members too.
            bool keepsParent = catalog.Purpose == ImagePurpose.State;
            return Of<JsonNode>(
                [typeof(JsonNode), typeof(int), typeof(string), typeof(bool)],
                node => SplitJsonNode(node, keepsParent),
                JoinJsonNode,
                canChange: true);
        }

        return TextIfType<StringBuilder>(text => text.ToString(), text => new StringBuilder(text), canChange: true)
            ?? TextIfType<Version>(version => version.ToString(), Version.Parse)
            ?? TextIfType<IPAddress>(address => address.ToString(), IPAddress.Parse)
            ?? TextIfType<IPEndPoint>(endPoint => endPoint.ToString(), IPEndPoint.Parse, canChange: true)
            ?? TextIfType<CultureInfo>(
                culture => culture.IsReadOnly ? culture.Name : throw new NotSupportedException(
                    "This culture can be changed. Use CultureInfo.GetCultureInfo."),
                CultureInfo.GetCultureInfo)
            ?? TextIfType<CompareInfo>(order => order.Name, CompareInfo.GetCompareInfo)
            ?? TextIfType<TimeZoneInfo>(StoredZones.Format, StoredZones.Parse)
            ?? TextIfType<Type>(named => catalog.Names.NameOf(named, typeof(object)),
                name => catalog.Names.Resolve(name, typeof(object)))
            ?? TextIfType<JsonElement>(json => json.ValueKind == JsonValueKind.Undefined ? "" : json.GetRawText(),
                text => text.Length == 0 ? default : JsonElement.Parse(text, AnyDepth))
            ?? TextIfType<JsonDocument>(
                json => json.RootElement.GetRawText(), text => JsonDocument.Parse(text, AnyDepth))
            ?? PartsIfType<Uri>([typeof(string), typeof(bool)], StoredUris.Split, StoredUris.Join)
            ?? PartsIfType<Regex>([typeof(string), typeof(RegexOptions), typeof(TimeSpan)],
                regex => [regex.ToString(), regex.Options, regex.MatchTimeout],
                parts => new Regex((string)parts[0]!, (RegexOptions)parts[1]!, (TimeSpan)parts[2]!))
            ?? PartsIfType<BitArray>([typeof(int), typeof(byte[])], bits => [bits.Length, BytesOf(bits)],
                parts => new BitArray((byte[])parts[1]!) { Length = (int)parts[0]! }, canChange: true)
            ?? PartsIfType<MemoryStream>([typeof(byte[]), typeof(long)], stream => [stream.ToArray(), stream.Position],
                parts => StreamOf((byte[])parts[0]!, (long)parts[1]!), canChange: true)
            ?? PartsIfType<Hashtable>(
                UntypedMaps.HashtableParts, UntypedMaps.Split, UntypedMaps.JoinHashtable, canChange: true)
            ?? PartsIfType<ExpandoObject>(
                UntypedMaps.ExpandoParts, UntypedMaps.Split, UntypedMaps.JoinExpando, canChange: true)
            ?? PartsIfType<StringComparer>([typeof(string), typeof(CompareOptions)],
                comparer => StringComparer.IsWellKnownCultureAwareComparer(
                    comparer, out CompareInfo? culture, out CompareOptions options)
                    ? [culture.Name, options] : throw new NotSupportedException("The comparer is unknown."),
                parts => CompareInfo.GetCompareInfo((string)parts[0]!).GetStringComparer((CompareOptions)parts[1]!));

        PartsShape? TextIfType<T>(Func<T, string> format, Func<string, T> parse, bool canChange = false)
            where T : notnull =>
            PartsIfType<T>([typeof(string)], value => [format(value)], parts => parse((string)parts[0]!), canChange);

        PartsShape? PartsIfType<T>(
            Type[] parts, Func<T, object?[]> split, Func<object?[], object> join, bool canChange = false) =>
            type == typeof(T) ? Of(parts, split, join, canChange) : null;

        PartsShape Of<T>(Type[] parts, Func<T, object?[]> split, Func<object?[], object> join, bool canChange) =>
            new(type, Places(catalog, parts), value => split((T)value), join) { CanChange = canChange };
    }

    /// <summary>An inline array or a fixed buffer has one field for all elements, so its bytes are stored.</summary>
    public static PartsShape BytesOf(ShapeCatalog catalog, Type type) => new(
        type, Places(catalog, typeof(byte[])),
        value => [PinWithBuffer(value, (address, bytes) => Marshal.Copy(address, bytes, 0, bytes.Length))],
        parts =>
        {
            object value = type.Zero();
            PinWithBuffer(value, (address, buffer) =>
            {
                int size = buffer.Length;
                Marshal.Copy(RequireBytes(parts[0], size), 0, address, size);
            });
            return value;
        });

    public static Place[] Places(ShapeCatalog catalog, params Type[] types) =>
        Array.ConvertAll(types, type => new Place(catalog, type, ""));

    [DynamicDependency(Used, typeof(ImmutableArray<>))]
    [DynamicDependency(Used, typeof(Lazy<>))]
    [DynamicDependency(Used, typeof(Memory<>))]
    [DynamicDependency(Used, typeof(ReadOnlyMemory<>))]
    [DynamicDependency(Used, typeof(BlockingCollection<>))]
    private static PartsShape? GenericPartsOf(ShapeCatalog catalog, Type type)
    {
        if (type.Is(typeof(ImmutableArray<>)))
        {
            // Two ImmutableArrays are equal only if they wrap the same array, so an empty one is restored as Empty.
            // The only part is the wrapped array. For Empty, the shared empty array of that type stands in. Zero
            // creates a boxed default value, whose field is then set.
            FieldInfo array = type.AllFields().Single();
            object empty = type.GetField("Empty")!.GetValue(null)!;
            return new PartsShape(type, Places(catalog, array.FieldType),
                value => [value.Equals(empty) && catalog.Of(array.FieldType) is ArrayShape { Empty: { } shared }
                    ? shared : array.GetValue(value)],
                parts =>
                {
                    object value = type.Zero();
                    array.SetValue(value, parts[0] is Array { Length: 0 } ? array.GetValue(empty) : parts[0]);
                    return value;
                });
        }

        if (type.Is(typeof(Lazy<>)))
        {
            // A Lazy that has run is stored as its value. Until then it holds only a delegate (IsCode), so a reader
            // must get it from the program's own initializer (see CodeValues).
            ConstructorInfo create = type.GetConstructor(type.GenericTypeArguments)!;
            return new PartsShape(type, Places(catalog, type.GenericTypeArguments),
                value => [type.GetProperty("Value")!.GetValue(value)], create.Invoke)
            {
                CanChange = true,
                IsCode = value => type.GetProperty("IsValueCreated")!.GetValue(value) is false,
            };
        }

        if (type.Is(typeof(BlockingCollection<>)))
            return BlockingPartsOf(catalog, type);

        // In a state, a Memory keeps sharing its array. Elsewhere only its content is stored, because the array may be
        // a large buffer from a pool.
        if ((type.Is(typeof(Memory<>)) || type.Is(typeof(ReadOnlyMemory<>))) && catalog.Purpose != ImagePurpose.State)
        {
            MethodInfo toArray = type.GetMethod("ToArray")!;
            return new PartsShape(type, Places(catalog, toArray.ReturnType), value => [toArray.Invoke(value, null)],
                type.GetConstructor([toArray.ReturnType])!.Invoke)
            { CanChange = true };
        }

        return null;
    }

    private static PartsShape BlockingPartsOf(ShapeCatalog catalog, Type type)
    {
        FieldInfo inner = type.GetField("_collection", TypeFacts.Declared)!;
        return new PartsShape(type, Places(catalog, inner.FieldType, typeof(int), typeof(bool)), Split, Join)
        {
            CanChange = true,
        };

        // The constructor in Join counts the elements, so the inner collection must be complete by then.
        object?[] Split(object value) => inner.GetValue(value) is { } items && items.GetType().IsFramework()
            ? [items, type.GetProperty("BoundedCapacity")!.GetValue(value),
                type.GetProperty("IsAddingCompleted")!.GetValue(value)]
            : throw new NotSupportedException("A BlockingCollection needs one of the framework's collections.");

        object Join(object?[] parts)
        {
            // The parts are the items, the capacity (-1 if unbounded), and whether adding is completed.
            object joined = Activator.CreateInstance(type, parts[1] is > 0 ? parts[..2] : parts[..1])!;
            if (parts[2] is true)
                type.GetMethod(nameof(BlockingCollection<>.CompleteAdding))!.Invoke(joined, null);

            return joined;
        }
    }

    private static bool IsPlainClass(Type type) =>
        PlainClasses.Contains(type.Definition())
        || type.IsAssignableTo(typeof(ITuple))
        || PlainClassNames.Contains(type.FullName ?? "")
        || IsPlainBindingList(type)
        || IsNestedInPlainCollection(type)
        || type.IsAssignableTo(typeof(Exception))
        || type.Namespace == typeof(NameValueCollection).Namespace
        || IsExceptionData(type)
        || IsRandomAlgorithm(type);

    private static bool IsNestedInPlainCollection(Type type) =>
        type.DeclaringType == typeof(ObservableCollection<>) || type.DeclaringType == typeof(SortedList);

    private static bool IsExceptionData(Type type) =>
        (type.DeclaringType ?? type).FullName == "System.Collections.ListDictionaryInternal";

    // The class of Random.Shared is excluded, because it keeps its state per thread.
    private static bool IsRandomAlgorithm(Type type) =>
        type.DeclaringType == typeof(Random) && !type.Name.StartsWith("ThreadSafe", StringComparison.Ordinal);

    // JsonValue is abstract, but stands for its internal subclasses (see PublicBases).
    private static bool IsConcreteJsonNode(Type type) =>
        type.IsAssignableTo(typeof(JsonNode)) && (!type.IsAbstract || type == typeof(JsonValue));

    // Two of the four parts are used: the parent and the index in it, or else the text and whether names ignore case.
    private static object?[] SplitJsonNode(JsonNode node, bool keepsParent) => keepsParent && node.Parent is { } parent
        ? [parent, IndexIn(parent, node), null, false]
        : [null, 0, node.ToJsonString(), node.Options?.PropertyNameCaseInsensitive == true];

    private static JsonNode JoinJsonNode(object?[] parts) => parts[0] is JsonNode parent
        ? parent[(int)parts[1]!]!
        : JsonNode.Parse(
            (string)parts[2]!, parts[3] is true ? new() { PropertyNameCaseInsensitive = true } : null, AnyDepth)!;

    private static int IndexIn(JsonNode parent, JsonNode node) =>
        parent is JsonObject map ? map.IndexOf(node.GetPropertyName()) : node.GetElementIndex();

    // A BindingList subscribes to items that have change events, and a restore would not do that again.
    private static bool IsPlainBindingList(Type type) =>
        type.Definition().FullName == "System.ComponentModel.BindingList`1"
        && !type.GenericTypeArguments[0].IsAssignableTo(typeof(INotifyPropertyChanged));

    private static MemoryStream StreamOf(byte[] bytes, long position)
    {
        MemoryStream stream = new();
        stream.Write(bytes);
        stream.Position = position;
        return stream;
    }

    private static byte[] BytesOf(BitArray bits)
    {
        byte[] bytes = new byte[(bits.Length + 7L) / 8];
        bits.CopyTo(bytes, 0);
        return bytes;
    }

    private static byte[] RequireBytes(object? part, int size) => part is byte[] stored && stored.Length == size
        ? stored : throw new FormatException("The buffer has another size.");

    /// <summary>Calls an action with a struct's address and a new buffer of its size. Returns that buffer.</summary>
    /// <exception cref="ArgumentException">The struct holds references.</exception>
    private static byte[] PinWithBuffer(object boxed, Action<nint, byte[]> use)
    {
        byte[] bytes = new byte[RuntimeHelpers.SizeOf(boxed.GetType().TypeHandle)];
        GCHandle pinned = GCHandle.Alloc(boxed, GCHandleType.Pinned);
        try
        {
            use(pinned.AddrOfPinnedObject(), bytes);
            return bytes;
        }
        finally
        {
            pinned.Free();
        }
    }
}
