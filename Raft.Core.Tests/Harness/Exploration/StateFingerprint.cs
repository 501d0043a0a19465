using System.Collections;
using System.Collections.Concurrent;
using System.Reflection;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// Hashes an object with every private field that it reaches, so that a new field of Raft.Core cannot be forgotten.
/// </summary>
internal sealed class StateFingerprint
{
    /// <summary>Texts and warnings for the host's log, and a scratch buffer. None influences a later step.</summary>
    private static readonly string[] IgnoredFields =
        ["_reason", "<Reason>k__BackingField", "<Monitor>k__BackingField", "<ElectionMonitor>k__BackingField", "_stripped"];

    private static readonly ConcurrentDictionary<Type, FieldInfo[]> Fields = new();

    private readonly Dictionary<object, int> _seen = new(ReferenceEqualityComparer.Instance);
    private ulong _hash;

    public static ulong Of(object root)
    {
        StateFingerprint fingerprint = new();
        fingerprint.Visit(root);
        return fingerprint._hash;
    }

    private static FieldInfo[] FieldsOf(Type type) =>
    [
        .. type.GetFields(BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic)
            .Where(field => !IgnoredFields.Contains(field.Name)).OrderBy(field => field.Name, StringComparer.Ordinal),
    ];

    private void Add(long number) => _hash = SimulationRandom.Mix(_hash + (ulong)number + 0x9E3779B97F4A7C15);

    private void AddAll<T>(ReadOnlySpan<T> items, Func<T, long> number)
    {
        Add(items.Length);
        foreach (T item in items)
            Add(number(item));
    }

    private void Visit(object? value)
    {
        switch (value)
        {
            case long number:
                Add(number);
                break;
            case TimeSpan time:
                Add(time.Ticks);
                break;
            case double fraction:
                Add(BitConverter.DoubleToInt64Bits(fraction));
                break;
            case null or RaftOptions or Random or Search: // constant, or determined by the number of the run
                Add(-1);
                break;
            case string text:
                AddAll<char>(text, letter => letter);
                break;
            case IConvertible number:
                Add(number is ulong bits ? (long)bits : number.ToInt64(null));
                break;
            case ReadOnlyMemory<byte> bytes:
                AddAll(bytes.Span, each => each);
                break;
            case ClusterConfiguration members:
                AddAll<byte>(members.Encode(), each => each);
                break;
            case long[] numbers:
                AddAll<long>(numbers, each => each);
                break;
            case TimeSpan[] times:
                AddAll<TimeSpan>(times, each => each.Ticks);
                break;
            case not ValueType when !_seen.TryAdd(value, _seen.Count):
                Add(_seen[value]);
                break;
            case MemoryLog log:
                Visit(log.Base);
                Visit(ExploredServer.EntriesOf(log, log.Last.Index));
                break;
            case IEnumerable items:
                foreach (object? item in items)
                    Visit(item);

                Add(-2);
                break;
            default:
                VisitFields(value);
                break;
        }
    }

    private void VisitFields(object value)
    {
        Type type = value.GetType();
        FieldInfo[] fields = Fields.GetOrAdd(type, FieldsOf);
        if (type.IsGenericType && type.GetGenericTypeDefinition() == typeof(RingBuffer<>))
        {
            // Equal queues may begin at different positions of their arrays.
            object?[] values = Array.ConvertAll(fields, field => field.GetValue(value));
            if (values is not [int count, int head, Array items])
                throw new InvalidOperationException("The fields of RingBuffer have changed.");

            Add(count);
            for (int i = 0; i < count; i++)
                Visit(items.GetValue((head + i) % items.Length));

            return;
        }

        foreach (FieldInfo field in fields)
            Visit(field.GetValue(value));
    }
}
