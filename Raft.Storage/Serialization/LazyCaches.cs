using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Reflection.Metadata;
using System.Runtime.CompilerServices;

namespace Raft.Storage.Serialization;

/// <summary>
/// Recognizes the fields that reads fill, as in <c>Key => _key ??= $"{Row}{Number}"</c>. A command stays the same when
/// such a field is filled between two attempts, for example by logging. A Native AOT program has no IL to show them.
/// </summary>
[UnconditionalSuppressMessage("Trimming", "IL2075", Justification = TypeFacts.Trimmed)]
internal static class LazyCaches
{
    /// <summary>Whether a getter or ToString assigns the field, and nothing else can give it data.</summary>
    public static bool Contains(Slot slot)
    {
        // A mutable value, such as a list that its getter creates, may have been filled by the caller.
        FieldInfo field = slot.Field;
        if (field is not { IsPrivate: true, IsInitOnly: false } || field.DeclaringType!.IsFramework()
            || !slot.Shape.IsDeeplyImmutable || !slot.Type.IsSealed)
        {
            return false;
        }

        ILookup<bool, MethodBase> methods = field.DeclaringType!.GetMembers(TypeFacts.Declared | BindingFlags.Static)
            .OfType<MethodBase>().Where(method => !IsCopyConstructor(method)).ToLookup(IsRead);
        return methods[true].Any(read => Uses(read, field, ILOpCode.Stfld))
            && !methods[false].Any(other => Uses(other, field, ILOpCode.Stfld, ILOpCode.Ldflda));
    }

    private static bool IsRead(MethodBase method) => method.GetParameters().Length == 0
        && (method.Name == nameof(ToString) || method.Name.StartsWith("get_", StringComparison.Ordinal));

    // That of a record, which only passes the fields on.
    private static bool IsCopyConstructor(MethodBase method) =>
        method.IsConstructor && method.IsDefined(typeof(CompilerGeneratedAttribute))
        && method.GetParameters() is [{ } original] && original.ParameterType == method.DeclaringType;

    private static bool Uses(MethodBase method, FieldInfo field, params ILOpCode[] codes) =>
        MethodBodies.OperandsOf(method).Exists(
            step => codes.Contains(step.Code) && step.Operand.HasSameMetadataDefinitionAs(field));
}
