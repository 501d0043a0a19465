using System.Collections;
using System.Collections.Concurrent;
using System.Reflection;
using System.Runtime.CompilerServices;
using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// The bytes that an object keeps alive, by the field of the product that holds them. Unlike the size of the heap, this
/// does not depend on other tests or on the collector. The walk ends at the tests' own objects, at disks, and at those
/// parts of the framework that lead to the rest of the process.
/// </summary>
internal sealed class Footprint
{
    private static readonly ConcurrentDictionary<Type, FieldInfo[]> FieldsByType = [];

    private readonly Dictionary<string, long> _bytes = [];
    private readonly HashSet<object> _seen = new(ReferenceEqualityComparer.Instance);
    private readonly Queue<(object Value, string Owner)> _pending = [];
    private readonly List<(IEnumerable<int> Keys, string Owner)> _tables = [];

    public long Total => _bytes.Values.Sum();

    public static Footprint Of(params IEnumerable<object> roots)
    {
        Footprint footprint = new();
        foreach (object root in roots)
            footprint.Follow(root, "root");

        while (footprint._pending.TryDequeue(out (object Value, string Owner) next))
            footprint.Visit(next.Value, next.Owner);

        footprint._seen.Clear();
        return footprint;
    }

    /// <summary>Leaves out what these fields hold. Each is named as Type.Field.</summary>
    public Footprint Without(params string[] owners)
    {
        Array.ForEach(owners, owner => _bytes.Remove(owner));
        return this;
    }

    /// <summary>Names the fields whose dictionary or set has this number as a key.</summary>
    public string[] TablesWith(int key) =>
        [.. _tables.Where(table => table.Keys.Contains(key)).Select(table => table.Owner).Distinct()];

    /// <summary>Names the fields that have grown most.</summary>
    public string DescribeGrowthSince(Footprint earlier) => string.Join(", ", _bytes
        .Select(pair => (Owner: pair.Key, Growth: pair.Value - earlier._bytes.GetValueOrDefault(pair.Key)))
        .OrderByDescending(field => field.Growth).Take(6).Select(field => $"{field.Owner} +{field.Growth}"));

    private static bool IsProduct(Type type) =>
        type.Namespace?.Split('.') is ["Raft" or "Redis", ..] and not [_, _, "Tests", ..];

    private static bool IsFollowed(object value) => value is not (IDisk or IDiskFile)
        && (value is string or Array or Delegate or Task or TaskCompletionSource || IsProduct(value.GetType())
            || value.GetType().Namespace?.StartsWith("System.Collections", StringComparison.Ordinal) == true
            || value.GetType().Namespace is "System.Threading.Channels" or "System.Buffers");

    private static FieldInfo[] FieldsOf(Type type) => FieldsByType.GetOrAdd(type, static type =>
    [
        .. type.GetFields(
            BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly),
        .. type.BaseType is { } parent ? FieldsOf(parent) : [],
    ]);

    private static bool HasReferences(Type type) => type.IsValueType
        ? !type.IsPrimitive && Array.Exists(FieldsOf(type), field => HasReferences(field.FieldType))
        : !type.IsPointer && !type.IsFunctionPointer;

    private static int SizeOf(Type type) => type.IsValueType ? RuntimeHelpers.SizeOf(type.TypeHandle) : IntPtr.Size;

    private void Follow(object? value, string owner)
    {
        if (value is ValueType)
            FollowFields(value, owner);
        else if (value is not null && IsFollowed(value) && _seen.Add(value))
            _pending.Enqueue((value, owner));
    }

    private void FollowFields(object value, string owner)
    {
        foreach (FieldInfo field in FieldsOf(value.GetType()).Where(field => HasReferences(field.FieldType)))
        {
            Type declaring = field.DeclaringType!;
            Follow(field.GetValue(value), IsProduct(declaring) ? $"{declaring.Name}.{field.Name}" : owner);
        }
    }

    private void Visit(object value, string owner)
    {
        if (value is IDictionary { Keys: IEnumerable<int> keys })
            _tables.Add((keys, owner));
        else if (value is ISet<int> set)
            _tables.Add((set, owner));

        Type type = value.GetType();
        _bytes[owner] = _bytes.GetValueOrDefault(owner) + (2 * IntPtr.Size) + value switch
        {
            string text => 2L * text.Length,
            Array array => array.LongLength * SizeOf(type.GetElementType()!),
            _ => FieldsOf(type).Sum(field => SizeOf(field.FieldType)),
        };
        if (value is Array elements && HasReferences(type.GetElementType()!))
        {
            foreach (object? element in elements)
                Follow(element, owner);
        }
        else if (value is not (string or Array))
        {
            FollowFields(value, owner);
        }
    }
}
