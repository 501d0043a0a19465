using System.Buffers.Binary;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Reflection.Metadata;
using System.Runtime.CompilerServices;

namespace Raft.Storage.Typed;

/// <summary>Finds the fields that code refers to, without running it.</summary>
[UnconditionalSuppressMessage("Trimming", "IL2026", Justification = "Tokens are resolved in the trimmed assembly.")]
internal static class MethodBodies
{
    /// <summary>
    /// The fields that a method uses, itself or through other methods of its class. Null if the program has no IL.
    /// </summary>
    public static HashSet<FieldInfo>? FieldsUsedBy(MethodBase start) => RuntimeFeature.IsDynamicCodeSupported
        ? [.. Trace(start).Select(step => step.Operand).OfType<FieldInfo>()] : null;

    /// <summary>
    /// The calls and field accesses of a method, in order. The first call of a method of its class, or of one of the
    /// program's static functions that return an int, is followed by those of that method.
    /// </summary>
    public static List<(ILOpCode Code, MemberInfo Operand)> Trace(MethodBase start)
    {
        List<(ILOpCode, MemberInfo)> steps = [];
        HashSet<MethodBase> seen = [start];
        Follow(start);
        return steps;

        void Follow(MethodBase method)
        {
            foreach ((ILOpCode code, MemberInfo operand) in OperandsOf(method))
            {
                steps.Add((code, operand));
                if (operand is MethodBase { DeclaringType: { } owner } callee
                    && (start.DeclaringType!.IsAssignableTo(owner) || (!owner.IsFramework()
                        && callee is MethodInfo { IsStatic: true } function && function.ReturnType == typeof(int)))
                    && seen.Add(callee))
                {
                    Follow(callee);
                }
            }
        }
    }

    /// <summary>Tries every position. Bytes that only look like an instruction rarely hold a valid token.</summary>
    public static List<(ILOpCode Code, MemberInfo Operand)> OperandsOf(MethodBase method)
    {
        List<(ILOpCode, MemberInfo)> members = [];
        byte[] code = (RuntimeFeature.IsDynamicCodeSupported ? method.GetMethodBody()?.GetILAsByteArray() : null) ?? [];
        for (int i = 0; i + sizeof(int) < code.Length; i++)
        {
            if ((ILOpCode)code[i] is not (ILOpCode.Ldfld or ILOpCode.Ldflda or ILOpCode.Stfld or ILOpCode.Call
                or ILOpCode.Callvirt))
            {
                continue;
            }

            try
            {
                int token = BinaryPrimitives.ReadInt32LittleEndian(code.AsSpan(i + 1));
                if (method.Module.ResolveMember(token, method.DeclaringType!.GenericTypeArguments, null) is { } member)
                    members.Add(((ILOpCode)code[i], member));
            }
            catch (Exception exception) when (exception is ArgumentException or BadImageFormatException)
            {
                // This byte was a part of another instruction.
            }
        }

        return members;
    }
}
