using System.Collections.Concurrent;
using System.Reflection;
using System.Runtime.CompilerServices;

namespace Redis.Server.Tests.Engine.Store;

/// <summary>Measures what an object keeps alive. The collector's own figures would include other tests.</summary>
internal static class ObjectGraph
{
    private static readonly ConcurrentDictionary<Type, (int Size, FieldInfo[] References)> Layouts = new();

    public static long Measure(object root)
    {
        HashSet<object> seen = new(ReferenceEqualityComparer.Instance);
        Stack<object?> pending = new([root]);
        long bytes = 0;
        while (pending.TryPop(out object? item))
        {
            if (item is null || (item is not ValueType && !seen.Add(item)))
                continue;

            if (item is Array array)
            {
                Type element = item.GetType().GetElementType()!;
                bytes += (24 + (array.LongLength * RuntimeHelpers.SizeOf(element.TypeHandle)) + 7) & ~7;
                for (int i = HasReferences(element) ? array.Length : 0; i > 0; i--)
                    pending.Push(array.GetValue(i - 1));
                continue;
            }

            (int size, FieldInfo[] references) = Layouts.GetOrAdd(item.GetType(), LayoutOf);
            bytes += item is ValueType ? 0 : size;
            foreach (FieldInfo field in references)
                pending.Push(field.GetValue(item));
        }

        return bytes;
    }

    private static bool HasReferences(Type type) => !type.IsPrimitive && !type.IsPointer
        && (!type.IsValueType || Layouts.GetOrAdd(type, LayoutOf).References.Length > 0);

    private static (int, FieldInfo[]) LayoutOf(Type type)
    {
        List<FieldInfo> fields = [];
        for (Type? level = type; level is not null; level = level.BaseType)
        {
            fields.AddRange(level.GetFields(
                BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly));
        }

        int size = fields.Sum(field => RuntimeHelpers.SizeOf(field.FieldType.TypeHandle));
        return (Math.Max(24, (16 + size + 7) & ~7), [.. fields.Where(field => HasReferences(field.FieldType))]);
    }
}
