using System.Collections;
using System.Reflection;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;

namespace Raft.Core.Tests.Storage.Serialization;

/// <summary>
/// Compares two object graphs field by field and bit by bit, including which objects are shared. It uses nothing of the
/// serializer. Framework collections are compared by class, comparer and order, since their fields hold hash codes.
/// </summary>
internal static class RawGraph
{
    private const BindingFlags Declared =
        BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly;

    /// <summary>Describes the first difference; null if there is none.</summary>
    public static string? FindDifference(object? expected, object? actual)
    {
        Dictionary<object, object> copies = new(ReferenceEqualityComparer.Instance);
        HashSet<object> used = new(ReferenceEqualityComparer.Instance);
        Queue<(object?, object?, string)> open = new([(expected, actual, "root")]);
        while (open.TryDequeue(out (object? One, object? Other, string Place) next))
        {
            (object? one, object? other, string place) = next;
            if (one?.GetType() != other?.GetType())
                return $"{place}: {one?.GetType()} became {other?.GetType()}";

            if (one is null || other is null || ReferenceEquals(one, other))
                continue;

            if (Bits(one) is { } bits)
            {
                if (!bits.Equals(Bits(other)))
                    return $"{place}: {bits} became {Bits(other)}";

                continue;
            }

            if (!one.GetType().IsValueType)
            {
                if (copies.TryGetValue(one, out object? copy) ? !ReferenceEquals(copy, other) : !used.Add(other))
                    return $"{place}: a {one.GetType()} is shared differently";

                if (!copies.TryAdd(one, other))
                    continue;
            }

            ((string Name, object? Value)[] parts, (string Name, object? Value)[] others) =
                ([.. Parts(one)], [.. Parts(other)]);
            if (parts.Length != others.Length)
                return $"{place}: {parts.Length} parts became {others.Length}";

            if (other is IDictionary map && map.Keys.Cast<object>().Any(key => !map.Contains(key)))
                return $"{place}: a key is not found";

            foreach (((string name, object? part), (_, object? restored)) in parts.Zip(others))
                open.Enqueue((part, restored, $"{one.GetType().Name}.{name}"));
        }

        return null;
    }

    private static object? Bits(object value) => value switch
    {
        double number => BitConverter.DoubleToInt64Bits(number),
        float number => BitConverter.SingleToInt32Bits(number),
        Uri or System.Text.StringBuilder or System.Text.RegularExpressions.Regex => value.ToString(),
        JsonNode node => node.GetPath() + node.Root.ToJsonString(),
        System.Text.Json.JsonElement json => json.GetRawText(),
        System.Net.IPAddress or StringComparer or System.Numerics.BigInteger or string or Enum => value,
        _ => value.GetType().IsPrimitive ? value : null,
    };

    private static IEnumerable<(string, object?)> Parts(object value)
    {
        for (Type? type = value.GetType(); type is not null; type = type.BaseType)
        {
            if (type.Name == "Lazy`1")
            {
                yield return ("Value", type.GetProperty("Value")!.GetValue(value));
                yield break;
            }

            if (type.IsArray || IsCollection(type))
            {
                foreach ((string, object?) part in CollectionParts(value))
                    yield return part;

                yield break;
            }

            foreach (FieldInfo field in type.GetFields(Declared).Where(IsData))
                yield return (field.Name, field.GetValue(value));
        }
    }

    private static bool IsCollection(Type type) => !type.IsValueType && type.Name != "LinkedList`1"
        && type.Namespace is "System.Collections" or "System.Collections.Generic" or "System.Collections.Concurrent"
            or "System.Collections.Immutable" or "System.Collections.Frozen"
        && (type.IsAssignableTo(typeof(IEnumerable)) || type.Name == "PriorityQueue`2");

    private static bool IsData(FieldInfo field) => !field.FieldType.IsAssignableTo(typeof(Delegate))
        && field.FieldType != typeof(Lock) && !field.IsDefined(typeof(JsonIgnoreAttribute))
        && !field.IsDefined(typeof(NonSerializedAttribute)) && field.Name != "version"
        && field.DeclaringType!.GetProperty(field.Name.Split('<', '>').ElementAtOrDefault(1) ?? "", Declared)
            ?.IsDefined(typeof(JsonIgnoreAttribute)) != true;

    private static IEnumerable<(string, object?)> CollectionParts(object value)
    {
        Type type = value.GetType();
        yield return ("Comparer", (type.GetProperty("Comparer") ?? type.GetProperty("KeyComparer"))?.GetValue(value));
        for (int dimension = 0; dimension < (value as Array)?.Rank; dimension++)
            yield return ("Bounds", (((Array)value).GetLowerBound(dimension), ((Array)value).GetLength(dimension)));

        foreach (object? item in (IEnumerable)(type.GetProperty("UnorderedItems")?.GetValue(value) ?? value))
            yield return ("[]", item);
    }
}
