using System.Collections;
using System.Reflection;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Execution;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Finds the fields about which <see cref="EngineGraph"/> proves nothing, because no log has changed them or because
/// they lie below an exempt field or a view. It walks the types, where the comparison walks the objects.
/// </summary>
internal sealed class FieldCoverage
{
    private readonly ObjectGraph _graph;
    private readonly Dictionary<FieldInfo, object?> _firstValues = [];
    private readonly HashSet<FieldInfo> _used = [];

    public FieldCoverage() => _graph = EngineGraph.Create(OnCompared);

    /// <summary>The twin must be new and have applied no entry, so that all it has comes from the snapshot.</summary>
    public string? FindDifference(OracleEngine original, OracleEngine twin) =>
        _graph.FindDifference(original.Runner, twin.Runner);

    /// <summary>The fields that were never compared while in use, and have no reason in UnsavedState.</summary>
    public IEnumerable<string> FindUnproven()
    {
        HashSet<Type> types = [];
        foreach (Type type in _firstValues.Keys.Select(field => field.DeclaringType!).Append(typeof(CommandRunner)))
            AddReachable(type, types);

        return types.Where(ObjectGraph.IsOwn).SelectMany(ObjectGraph.DeclaredFieldsOf)
            .Where(field => !IsExempt(field) && !UnsavedState.IsUngenerated(ObjectGraph.NameOf(field)))
            .Select(ObjectGraph.NameOf).Except(_used.Select(ObjectGraph.NameOf)).Order(StringComparer.Ordinal);
    }

    private static bool IsExempt(FieldInfo field) => UnsavedState.Includes(field.FieldType, ObjectGraph.NameOf(field));

    private static void AddReachable(Type? type, HashSet<Type> types)
    {
        // A command is compared by its name.
        if (type is null || type.IsEnum || type == typeof(Command) || !types.Add(type))
            return;

        foreach (Type? part in (Type?[])[type.GetElementType(), type.BaseType, .. type.GenericTypeArguments])
            AddReachable(part, types);
        if (!ObjectGraph.IsOwn(type))
            return;

        foreach (Type derived in type.IsSealed ? [] : type.Assembly.GetTypes().Where(one => one.BaseType == type))
            AddReachable(derived, types);
        foreach (FieldInfo field in ObjectGraph.DeclaredFieldsOf(type))
        {
            string name = ObjectGraph.NameOf(field);
            if (IsExempt(field) ? UnsavedState.HoldsContent(name) : !UnsavedState.IsUngenerated(name))
                AddReachable(field.FieldType, types);
        }
    }

    private void OnCompared(FieldInfo field, object? value)
    {
        if (_used.Contains(field))
            return;

        _firstValues.TryAdd(field, value);
        bool isUsed = value switch
        {
            null or IConvertible => !Equals(value, _firstValues[field]), // the first may be its initial value
            IEnumerable items => items.Cast<object?>().Any(),
            _ => true,
        };
        if (isUsed)
            _used.Add(field);
    }
}
