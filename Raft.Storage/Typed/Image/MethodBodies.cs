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
    public static HashSet<FieldInfo>? FieldsUsedBy(MethodBase start)
    {
        HashSet<FieldInfo> fields = [];
        HashSet<MethodBase> seen = [start];
        Queue<MethodBase> open = new(seen);
        while (RuntimeFeature.IsDynamicCodeSupported && open.TryDequeue(out MethodBase? method))
        {
            foreach (MemberInfo member in OperandsOf(method))
            {
                if (member is FieldInfo field)
                {
                    fields.Add(field);
                }
                else if (member is MethodBase callee && start.DeclaringType!.IsAssignableTo(callee.DeclaringType)
                    && seen.Add(callee))
                {
                    open.Enqueue(callee);
                }
            }
        }

        return RuntimeFeature.IsDynamicCodeSupported ? fields : null;
    }

    /// <summary>Tries every position. Bytes that only look like an instruction rarely hold a valid token.</summary>
    private static List<MemberInfo> OperandsOf(MethodBase method)
    {
        List<MemberInfo> members = [];
        byte[] code = method.GetMethodBody()?.GetILAsByteArray() ?? [];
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
                    members.Add(member);
            }
            catch (Exception exception) when (exception is ArgumentException or BadImageFormatException)
            {
                // This byte was a part of another instruction.
            }
        }

        return members;
    }
}
