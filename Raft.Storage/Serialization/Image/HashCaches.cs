using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Reflection.Metadata;
using System.Runtime.CompilerServices;
using System.Runtime.Serialization;

namespace Raft.Storage.Serialization;

/// <summary>
/// Finds the fields in which a class caches GetHashCode, as in <c>_hash ??= Name.GetHashCode()</c>. Hash codes of
/// strings differ between processes, so a restored key with its stored hash code would never be found again. The
/// serializer therefore omits such fields, and a restore gives them their initial values.
/// </summary>
/// <remarks>
/// Two checks keep a wrong guess from losing data. The fields are omitted only if no other code reads them (IsHidden),
/// and for each object that is written, Check tests that a restore would compute the same values.
/// </remarks>
[UnconditionalSuppressMessage("Trimming", "IL2070", Justification = TypeFacts.Trimmed)]
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = TypeFacts.Trimmed)]
internal static class HashCaches
{
    /// <summary>The fields that GetHashCode uses, and that are assigned right after a hash code is computed.</summary>
    public static FieldInfo[] Find(Type type, IEnumerable<FieldInfo> fields)
    {
        // Stage 1: the candidates are the fields declared outside .NET whose type suits a cache or its flag.
        FieldInfo[] candidates = [.. fields.Where(field => !field.DeclaringType!.IsFramework() && HasCacheType(field))];

        // A cache needs a hand-written GetHashCode, and not that of .NET or the one generated for a record.
        if (candidates.Length == 0 || type.GetMethod(nameof(GetHashCode), []) is not { } hashing
            || hashing.DeclaringType!.IsFramework() || hashing.IsDefined(typeof(CompilerGeneratedAttribute)))
        {
            return [];
        }

        // A Native AOT program has no IL to inspect, so take the private int fields with "hash" in their names.
        if (MethodBodies.FieldsUsedBy(hashing) is not { } used)
            return Array.FindAll(candidates, field => field.IsHashCode() && field.IsPrivate && !field.IsGenerated());

        // Stage 2: keep those that GetHashCode or its callees use.
        candidates = Array.FindAll(candidates, field => used.Any(field.HasSameMetadataDefinitionAs));
        HashSet<FieldInfo> caches = [];
        IEnumerable<MethodBase> methods = candidates.Length == 0 ? [] : MethodsOf(type);
        foreach (MethodBase method in methods)
        {
            // Stage 3: the first candidate, other than a flag, that is assigned after each computation of a hash code
            // is taken to hold it. All methods are searched, because a constructor, for example, may fill the cache.
            bool hasUnstoredHash = false;
            foreach ((ILOpCode code, MemberInfo operand) in MethodBodies.Trace(method))
            {
                hasUnstoredHash |= DependsOnProcess(operand) || DelegatesHashing(type, method, operand);
                if (hasUnstoredHash && Assigned(code, operand) is { } field && !IsFlag(field))
                {
                    caches.Add(field);
                    hasUnstoredHash = false;
                }
            }
        }

        // Stage 4: if there is a cache, add the other candidates that GetHashCode assigns, such as a "filled" flag.
        return caches.Count == 0 ? [] : [.. caches.Union(
            MethodBodies.Trace(hashing).Select(step => Assigned(step.Code, step.Operand)).OfType<FieldInfo>())];

        FieldInfo? Assigned(ILOpCode code, MemberInfo operand) =>
            code == ILOpCode.Stfld ? Array.Find(candidates, operand.HasSameMetadataDefinitionAs) : null;
    }

    /// <summary>Whether only hashing and equality read a field that <see cref="Find"/> has returned.</summary>
    public static bool IsHidden(Type type, FieldInfo field)
    {
        // The private methods that GetHashCode calls count as hashing. Just the type and its bases are searched for
        // other readers, so the field must be private or protected (IsFamily).
        HashSet<MemberInfo> helpers = [.. MethodBodies.Trace(type.GetMethod(nameof(GetHashCode), [])!)
            .Select(step => step.Operand).Where(callee => callee is MethodInfo { IsPrivate: true })];
        return (field.IsPrivate || field.IsFamily) && MethodsOf(type).All(method =>
            MayReadCache(method) || helpers.Any(method.HasSameMetadataDefinitionAs) || !Reads(method, field));
    }

    /// <summary>Refuses an object that a restore would give another hash code.</summary>
    /// <param name="value">The object, which is not changed.</param>
    /// <param name="shape">Its shape.</param>
    /// <param name="format">The format that writes it.</param>
    /// <param name="shared">The objects to which the image has several references.</param>
    public static void Check(object value, ObjectShape shape, ImageFormat format, HashSet<object> shared)
    {
        ShapeCatalog catalog = format.Catalog;
        if (AreRebuilt(value, shape, ArgumentFor))
            return;

        string fault = $"{shape.Type.DisplayName()}.{shape.HashCaches[0].SourceName()} caches a hash code, which is "
            + "valid in one process only, and no constructor computes it again. Mark it [JsonIgnore], and compute it "
            + "on demand or in OnDeserialized.";
        throw new SerializationException(fault);

        // AreRebuilt runs a constructor, which must not get live objects that it could change. So the value of a stored
        // field (a part) is passed as it is if immutable, as a copy if it is an unshared collection of immutable
        // values, and otherwise as null.
        object? ArgumentFor(object? part) => IsImmutable(part) ? part : CopyIfSafe(part!);

        object? CopyIfSafe(object part) =>
            catalog.Of(part.GetType()) is CollectionShape items && !shared.Contains(part)
            && items.Entries(part).All(entry => IsImmutable(entry.Key) && IsImmutable(entry.Value))
                ? items.ShallowCopy(part) : null;

        bool IsImmutable(object? part) => part is null || catalog.Of(part.GetType()).IsDeeplyImmutable;
    }

    /// <summary>Whether a restore in this process would give an object its hash code and its caches again.</summary>
    /// <param name="value">The object, which is not changed.</param>
    /// <param name="shape">Its shape.</param>
    /// <param name="argumentFor">What its constructor may get for a stored value.</param>
    private static bool AreRebuilt(object value, ObjectShape shape, Func<object?, object?> argumentFor)
    {
        // GetHashCode may fill a cache, so it is called on a shallow copy of the live object.
        object original = shape.CreateUninitialized();
        foreach (FieldInfo field in shape.Type.AllFields())
            field.SetValue(original, field.GetValue(value));

        // Imitate a restore without serializing. ValuesOf reads the stored fields, Prototype runs a constructor with
        // arguments taken from them, and MoveContent then copies those fields into the new object. The caches are not
        // among them, so they keep what the constructor left: a computed hash code, or their initial values.
        object rebuilt = shape.Initializers.Prototype([.. shape.Initializers.ValuesOf(value).Select(argumentFor)]);
        Initializers.MoveContent(shape, value, rebuilt);

        // GetHashCode fills on-demand caches, so it runs before the fields are compared. A Lazy<int> field is skipped,
        // because it compares by reference.
        return original.GetHashCode() == rebuilt.GetHashCode()
            && Array.TrueForAll(shape.HashCaches, field => field.FieldType == typeof(Lazy<int>)
                || Equals(field.GetValue(original), field.GetValue(rebuilt)));
    }

    private static bool HasCacheType(FieldInfo field) => IsFlag(field) || field.FieldType == typeof(Lazy<int>)
        || Type.GetTypeCode(Nullable.GetUnderlyingType(field.FieldType) ?? field.FieldType)
            is >= TypeCode.Int32 and <= TypeCode.UInt64;

    // Whether GetHashCode gets an int from an overridable method of the class, or from a delegate (Invoke). Such a call
    // cannot be traced, so it is assumed to compute a hash code.
    private static bool DelegatesHashing(Type type, MethodBase method, MemberInfo operand) =>
        method.Name == nameof(GetHashCode)
        && operand is MethodInfo { IsVirtual: true, IsFinal: false, DeclaringType: { } owner } callee
        && callee.ReturnType == typeof(int)
        && (type.IsAssignableTo(owner) || callee.Name == "Invoke");

    private static bool MayReadCache(MethodBase method) =>
        method is { IsConstructor: true } or { Name: nameof(GetHashCode) or nameof(Equals) or "op_Equality" };

    // Any use of the field other than a store (Stfld) counts as a read.
    private static bool Reads(MethodBase method, FieldInfo field) => MethodBodies.OperandsOf(method).Exists(
        step => step.Code != ILOpCode.Stfld && step.Operand.HasSameMetadataDefinitionAs(field));

    private static bool IsFlag(FieldInfo field) => field.FieldType == typeof(bool);

    private static IEnumerable<MethodBase> MethodsOf(Type type) => type.SelfAndBases()
        .Where(level => !level.IsFramework())
        .SelectMany(level => level.GetMembers(TypeFacts.Declared | BindingFlags.Static)).OfType<MethodBase>();

    // Whether a call may give another hash code in another process. Among scalars, only strings count as such.
    private static bool DependsOnProcess(MemberInfo member) => member.DeclaringType == typeof(HashCode)
        || (member is MethodInfo { Name: nameof(GetHashCode), DeclaringType: { } owner }
            && (owner == typeof(string) || !owner.IsScalar()));
}
