using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>
/// Keeps the result of a read from sharing objects with a mutable state. Copying every result would slow all reads, and
/// would cut a watch off from its node, so <see cref="ResultRules"/> decides by the result's type. Used on the apply
/// loop.
/// </summary>
/// <remarks>
/// Code, such as a lambda or an async stream, may also have captured objects of its caller, who may rely on their
/// identity. So of what it has captured, only the objects that the state really holds are copied.
/// </remarks>
/// <param name="types">Describes the state.</param>
/// <param name="onCopied">Gets the size of each copy's image, in bytes.</param>
internal sealed class ReadResults(StateTypes types, Action<int>? onCopied = null)
{
    // Limits the search through fields, which may form cycles.
    private const int MaxDepth = 6;

    // Limits the opaque values within each other, such as the keys of a sorted query.
    private const int MaxNesting = 64;

    private readonly ResultRules _rules = new(types);

    // These belong to the current call.
    private object? _state;
    private HeldObjects? _held;
    private Dictionary<object, object>? _detached; // a value maps to itself while it is being detached
    private int _nesting;

    private ShapeCatalog Catalog => types.Copier.Catalog;

    private HeldObjects Held => _held ??= new HeldObjects(Catalog, _state);

    /// <exception cref="InvalidOperationException">The result may be live, and cannot be copied.</exception>
    public T Detach<T, TState>(T result, TState state)
    {
        if (!RuntimeHelpers.IsReferenceOrContainsReferences<T>() || result is null or string)
            return result;

        // Decide before a struct is boxed.
        Type type = default(T) is null ? result.GetType() : typeof(T);
        if (_rules.Of(type).Treatment == Treatment.Keep)
            return result;

        try
        {
            return (T)DetachFrom(state, result, typeof(T));
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            throw new InvalidOperationException(
                $"The {type.DisplayName()} of a read may share objects with the state, and cannot be copied. "
                + $"{exception.Message} Let the read function return plain data, such as an array of records.",
                exception);
        }
    }

    /// <summary>Detaches a part of a command's result. The command has been applied, so this must not fail.</summary>
    public object TryDetach(object part, Type declared, object? state)
    {
        try
        {
            return DetachFrom(state, part, declared);
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            return part; // the caller warns of it
        }
    }

    private object DetachFrom(object? state, object value, Type declared)
    {
        _state = state;
        try
        {
            return Detach(value, declared, depth: 0, isCaptured: false);
        }
        finally
        {
            _state = null;
            _held = null;
            _detached = null;
            _nesting = 0;
        }
    }

    private object Detach(object value, Type declared, int depth, bool isCaptured)
    {
        // A service that code has captured is not examined, because its fields lead far away from the state.
        if (isCaptured && _rules.IsUnrelatedClass(value.GetType()))
            return value;

        ResultRule rule = _rules.Of(value.GetType());
        if (rule.Treatment == Treatment.Keep)
            return value;

        if (_detached?.GetValueOrDefault(value) is { } known && declared.IsInstanceOfType(known))
            return known;

        if (rule.Treatment == Treatment.DetachOpaque || OpaqueValues.IsUnevaluated(value, rule.Shape))
            return DetachOpaqueOnce(value, declared, rule, isCaptured);

        if (NeedsCopy(value, rule, depth, isCaptured))
            return Remember(value, Copy(value, declared));

        if (depth >= MaxDepth)
            return value;

        if (rule.Shape is CollectionShape collection && (isCaptured || rule.Treatment == Treatment.DetachElements))
            return DetachElements(value, collection, depth + 1, isCaptured);

        bool descends = isCaptured ? rule.IsPlainHolder : rule.Treatment == Treatment.DetachFields;
        return descends ? DetachFields(value, rule, depth + 1, isCaptured) : value;
    }

    private bool NeedsCopy(object value, ResultRule rule, int depth, bool isCaptured)
    {
        if (rule.Treatment == Treatment.Copy)
            return !isCaptured || IsStateOrItsField(value) || Held.Contains(value);

        if (IsStateOrItsField(value))
            return true;

        return rule.Treatment == Treatment.CopyIfArrayIsLive
            ? HasLiveArray(value, rule) : !isCaptured && depth >= MaxDepth && rule.MayReachHeldType;
    }

    private bool HasLiveArray(object view, ResultRule rule)
    {
        foreach (FieldInfo field in rule.Fields)
        {
            if (field.GetValue(view) is Array array)
                return IsStateOrItsField(array) || _rules.MayHoldArray(array.GetType());
        }

        return false;
    }

    // The declared type lets a query become a list.
    private object Copy(object value, Type declared)
    {
        object copy = types.Copier.Copy(value, new Place(Catalog, declared, ""), DetachWithinCopy, out int size)!;
        onCopied?.Invoke(size);
        return copy;
    }

    private object DetachWithinCopy(object value, Type declared) =>
        Detach(value, declared, depth: 0, isCaptured: false);

    private object Remember(object value, object detached) =>
        (_detached ??= new(ReferenceEqualityComparer.Instance))[value] = detached;

    /// <summary>Returns the object itself, or a shallow copy if one of its fields needs another value.</summary>
    private object DetachFields(object value, ResultRule rule, int depth, bool isCaptured)
    {
        object? copy = null;
        foreach (FieldInfo field in rule.Fields)
        {
            if (field.GetValue(value) is not { } part)
                continue;

            object detached = Detach(part, field.FieldType, depth, isCaptured || rule.Captures);
            if (detached != part)
                field.SetValue(copy ??= value.ShallowClone(), detached);
        }

        return copy ?? value;
    }

    /// <summary>Returns the collection itself, or a new one if one of its elements needs another value.</summary>
    private object DetachElements(object value, CollectionShape shape, int depth, bool isCaptured)
    {
        if (shape is { Key.Shape: ScalarShape, Value: null or { Shape: ScalarShape } })
            return value;

        List<(object? Key, object? Value)> entries = [];
        bool isChanged = false;
        foreach ((object? key, object? item) in shape.Entries(value))
        {
            object? newKey = key is null ? null : Detach(key, shape.Key.Type, depth, isCaptured);
            object? newItem = item is null ? null : Detach(item, shape.Value!.Type, depth, isCaptured);
            isChanged |= newKey != key || newItem != item;
            entries.Add((newKey, newItem));
        }

        return isChanged ? shape.Rebuild(value, entries, comparer: null) : value;
    }

    private object DetachOpaqueOnce(object value, Type declared, ResultRule rule, bool isCaptured)
    {
        if (++_nesting > MaxNesting)
            throw new NotSupportedException($"It has over {MaxNesting} queries or functions within each other.");

        Remember(value, value);
        object detached = Remember(value, DetachOpaque(value, declared, rule, isCaptured));
        _nesting--;
        return detached;
    }

    [UnconditionalSuppressMessage("Trimming", "IL2072", Justification = "AsQueryable uses that constructor.")]
    private object DetachOpaque(object value, Type declared, ResultRule rule, bool isCaptured)
    {
        if (value is Delegate function)
            return DetachTarget(function);

        if (value is Task { IsCompleted: false } pending)
            return MayYieldLiveObject(pending) ? throw new NotSupportedException("Its task has not finished.") : value;

        // A query is evaluated now. One that code has captured may be endless, and stays lazy.
        bool canBeList = Catalog.ImpliedBy(declared) is CollectionShape { Value: null, Comparer: null };
        if (declared.IsInterface && canBeList && !isCaptured)
            return Copy(value, declared);

        if (OpaqueValues.SequenceOfQueryable(value.GetType()) is { } sequence)
            return Activator.CreateInstance(value.GetType(), Copy(value, sequence))!;

        if (OpaqueValues.CollectionOfView(value.GetType(), Catalog) is { } collection)
            return Copy(collection.ShallowCopy(value), collection.Type);

        return DetachFields(value, rule, depth: 0, isCaptured);
    }

    private Delegate DetachTarget(Delegate function)
    {
        if (function is not { HasSingleTarget: true, Target: { } target })
            return function;

        object detached = Detach(target, target.GetType(), depth: 0, isCaptured: true);
        return detached == target ? function : Delegate.CreateDelegate(function.GetType(), detached, function.Method);
    }

    // The task of a TaskCompletionSource runs no code that could read the state later.
    private bool MayYieldLiveObject(Task pending) =>
        !(pending.GetType().Is(typeof(Task<>)) && pending.Status == TaskStatus.WaitingForActivation)
        && Array.Exists(_rules.Of(pending.GetType()).Fields, result => _rules.IsHeldOrHolds(result.FieldType));

    private bool IsStateOrItsField(object value)
    {
        if (value == _state)
            return true;

        if (_state is null || Catalog.WithoutConverter(_state.GetType()) is not ObjectShape shape)
            return false;

        foreach (Slot slot in shape.Slots)
        {
            if (slot.Type.IsInstanceOfType(value) && slot.Field.GetValue(_state) == value)
                return true;
        }

        return false;
    }
}
