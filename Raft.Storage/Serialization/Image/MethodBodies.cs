using System.Buffers.Binary;
using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Reflection.Metadata;
using System.Runtime.CompilerServices;

namespace Raft.Storage.Serialization;

/// <summary>
/// Scans a method's IL for field accesses and calls. The serializer thus learns, without running the application's
/// code, which fields a constructor or getter uses, whether a constructor may have side effects, and which fields cache
/// a hash code.
/// </summary>
[UnconditionalSuppressMessage("Trimming", "IL2026", Justification = "Tokens are resolved in the trimmed assembly.")]
internal static class MethodBodies
{
    private const int MaxMethods = 256;

    /// <summary>The fields that a method and its traced callees use. Null under Native AOT, which has no IL.</summary>
    public static HashSet<FieldInfo>? FieldsUsedBy(MethodBase start) => RuntimeFeature.IsDynamicCodeSupported
        ? [.. Trace(start).Select(step => step.Operand).OfType<FieldInfo>()] : null;

    /// <summary>
    /// The calls and field accesses of a method, in order. Those of a callee follow its first use, if it belongs to the
    /// same class or a base class. Other methods outside .NET are traced if they return an int, because they may
    /// compute a hash code; with followsAll, they are traced whenever they are called.
    /// </summary>
    public static List<(ILOpCode Code, MemberInfo Operand)> Trace(MethodBase start, bool followsAll = false)
    {
        List<(ILOpCode, MemberInfo)> steps = [];
        HashSet<MethodBase> seen = [start];
        Follow(start);
        return steps;

        bool IsCallWithinClass(ILOpCode code, Type owner) =>
            code is ILOpCode.Call or ILOpCode.Callvirt && start.DeclaringType!.IsAssignableTo(owner);

        // Ldftn makes a delegate without calling it. An int function may be part of a GetHashCode.
        bool IsFollowedElsewhere(ILOpCode code, MethodBase callee) =>
            followsAll ? code != ILOpCode.Ldftn : (callee as MethodInfo)?.ReturnType == typeof(int);

        void Follow(MethodBase method)
        {
            foreach ((ILOpCode code, MemberInfo operand) in OperandsOf(method))
            {
                steps.Add((code, operand));
                if (operand is MethodBase { DeclaringType: { } owner } callee
                    && seen.Count < MaxMethods
                    && (IsCallWithinClass(code, owner) || (!owner.IsFramework() && IsFollowedElsewhere(code, callee)))
                    && seen.Add(callee))
                {
                    Follow(callee);
                }
            }
        }
    }

    /// <summary>
    /// Finds a method's own calls and field accesses by trying every byte of its IL as an opcode. Bytes that only look
    /// like an instruction rarely hold a valid token.
    /// </summary>
    public static List<(ILOpCode Code, MemberInfo Operand)> OperandsOf(MethodBase method)
    {
        List<(ILOpCode, MemberInfo)> members = [];
        byte[] code = TryGetCode(method) ?? [];
        for (int i = 0; i + sizeof(int) < code.Length; i++)
        {
            // Of the opcodes of interest, only ldftn has two bytes (FE 06). Each is followed by a four-byte token.
            ILOpCode operation = i > 0 && code.AsSpan(i - 1) is [0xFE, 0x06, ..] ? ILOpCode.Ldftn : (ILOpCode)code[i];
            if (!IsFieldAccessOrCall(operation))
                continue;

            try
            {
                int token = BinaryPrimitives.ReadInt32LittleEndian(code.AsSpan(i + 1));
                if (method.Module.ResolveMember(token, method.DeclaringType!.GenericTypeArguments,
                    method.IsGenericMethod ? method.GetGenericArguments() : null) is { } member)
                {
                    members.Add((operation, member));
                }
            }
            catch (Exception exception) when (exception is ArgumentException or BadImageFormatException
                or IOException or TypeLoadException or MissingMemberException)
            {
                // This byte was a part of another instruction, or the member is not deployed.
            }
        }

        return members;
    }

    // The six opcodes that load, store or address a field are consecutive.
    private static bool IsFieldAccessOrCall(ILOpCode operation) => operation
        is (>= ILOpCode.Ldfld and <= ILOpCode.Stsfld) or ILOpCode.Call or ILOpCode.Callvirt
        or ILOpCode.Newobj or ILOpCode.Ldftn;

    private static byte[]? TryGetCode(MethodBase method)
    {
        try
        {
            return RuntimeFeature.IsDynamicCodeSupported ? method.GetMethodBody()?.GetILAsByteArray() : null;
        }
        catch (Exception exception) when (exception is IOException or TypeLoadException)
        {
            return null; // a local variable has a type that is not deployed, so the method never runs
        }
    }
}
