using System.Collections;
using System.Collections.Concurrent;
using System.Reflection;
using System.Runtime.CompilerServices;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// Compares two objects field by field, and so without the code that saves or hashes them. Order counts in lists and
/// queues, but not in dictionaries and sets. In a dictionary, an empty view equals a missing one.
/// </summary>
/// <param name="isLeftOut">Selects fields by their type, and by their name in the form <c>Class.Field</c>.</param>
/// <param name="viewOf">Returns what to compare in place of an object, which is usually the object itself.</param>
/// <param name="contentOf">Returns what to compare besides an object's fields, or null.</param>
/// <param name="onCompared">Receives each field that is compared, and its value.</param>
internal sealed class ObjectGraph(
    Func<Type, string, bool> isLeftOut, Func<object, object>? viewOf = null, Func<object, object?>? contentOf = null,
    Action<FieldInfo, object?>? onCompared = null)
{
    private readonly ConcurrentDictionary<Type, (string Name, FieldInfo Field)[]> _fields = [];

    /// <summary>The path to the first difference, and both values; null if there is none.</summary>
    public string? FindDifference(object? expected, object? actual) =>
        FindDifference(expected, actual, new Dictionary<object, object?>(ReferenceEqualityComparer.Instance));

    /// <summary>The field of a property or of a constructor's parameter has that name, in angle brackets.</summary>
    public static string NameOf(FieldInfo field) =>
        $"{field.DeclaringType!.Name}.{field.Name.TrimStart('<').Split('>')[0]}";

    public static FieldInfo[] DeclaredFieldsOf(Type type) => type.GetFields(
        BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly);

    /// <summary>Whether a type was written for this project.</summary>
    public static bool IsOwn(Type type) =>
        type.Namespace is ['R', ..] && !type.IsDefined(typeof(CompilerGeneratedAttribute), inherit: false);

    private string? FindDifference(object? expected, object? actual, Dictionary<object, object?> compared)
    {
        expected = ViewOf(expected);
        actual = ViewOf(actual);
        if (expected is byte[] bytes && actual is byte[] otherBytes && bytes.AsSpan().SequenceEqual(otherBytes))
            return null;

        if (IsLeaf(expected) || IsLeaf(actual))
        {
            (object? left, object? right) = (ValueOf(expected), ValueOf(actual));
            return Equals(left, right) ? null : $" is '{right}' instead of '{left}'";
        }

        // This also ends cycles.
        if (expected is not ValueType && !compared.TryAdd(expected!, actual) && compared[expected!] == actual)
            return null;

        List<(object Name, object? Value)> wanted = ChildrenOf(expected!), found = ChildrenOf(actual!);
        if (wanted.Count != found.Count)
            return $" has {found.Count} items instead of {wanted.Count}";

        foreach (((object name, object? left), (object otherName, object? right)) in wanted.Zip(found))
        {
            if (!name.Equals(otherName))
                return $" has {otherName} instead of {name}";

            if (FindDifference(left, right, compared) is { } difference)
                return $" > {name}{difference}";
        }

        return null;
    }

    private static bool IsLeaf(object? value) =>
        value is null or string or Enum or byte[] or ReadOnlyMemory<byte> || value.GetType().IsPrimitive;

    private static object? ValueOf(object? leaf) => leaf switch
    {
        byte[] bytes => Convert.ToHexString(bytes),
        ReadOnlyMemory<byte> bytes => Convert.ToHexString(bytes.Span),
        _ => leaf,
    };

    private static bool Is(object value, Type generic) =>
        value.GetType() is { IsGenericType: true } type && type.GetGenericTypeDefinition() == generic;

    private object? ViewOf(object? value) => value is null || viewOf is null ? value : viewOf(value);

    private List<(object Name, object? Value)> Sorted(IEnumerable<(object? Key, object? Value)> pairs) =>
    [
        .. pairs.Where(pair => pair.Value is IDictionary || ViewOf(pair.Value) is not IDictionary { Count: 0 })
            .Select(pair => (Name: $"{ValueOf(ViewOf(pair.Key))}", pair.Value))
            .OrderBy(pair => pair.Name, StringComparer.Ordinal).Select(pair => ((object)pair.Name, pair.Value)),
    ];

    private List<(object Name, object? Value)> ChildrenOf(object parent) => parent switch
    {
        IDictionary map => Sorted(map.Keys.Cast<object?>().Select(key => (key, map[key!]))),
        IEnumerable set when Is(set, typeof(HashSet<>)) => Sorted(set.Cast<object?>().Select(item => (item, item))),
        IEnumerable list when HasOwnFields(list.GetType()) => [.. ItemsOf(list), .. MembersOf(list)],
        IEnumerable list => [.. ItemsOf(list)],
        _ => MembersOf(parent),
    };

    private static IEnumerable<(object Name, object? Value)> ItemsOf(IEnumerable list) =>
        list.Cast<object?>().Select((item, index) => ((object)index, item));

    private static bool HasOwnFields(Type collection) => IsOwn(collection) && collection.BaseType == typeof(object);

    private List<(object Name, object? Value)> MembersOf(object parent)
    {
        List<(object Name, object? Value)> members = [("content", contentOf?.Invoke(parent))];
        foreach ((string name, FieldInfo field) in _fields.GetOrAdd(parent.GetType(), FieldsOf))
        {
            members.Add((name, field.GetValue(parent)));
            onCompared?.Invoke(field, members[^1].Value);
        }

        return members;
    }

    private (string Name, FieldInfo Field)[] FieldsOf(Type type) =>
    [
        .. from field in DeclaredFieldsOf(type)
           let name = NameOf(field)
           where !isLeftOut(field.FieldType, name)
           select (name, field),
        .. type.BaseType is { } parent ? FieldsOf(parent) : [],
    ];
}
