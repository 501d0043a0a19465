using System.Diagnostics;
using System.Reflection;
using System.Reflection.Metadata;

namespace Raft.Storage.Serialization;

/// <summary>
/// Keeps a constructor from ending the process. The serializer runs constructors to learn the initial values of
/// members. It passes arguments that the program might never pass: zeros and nulls, or the members' current values.
/// </summary>
internal sealed class ConstructorGuard
{
    [ThreadStatic]
    private static bool _isConstructing;

    private readonly ConstructorInfo _constructor;
    private readonly bool _asserts;

    public ConstructorGuard(ConstructorInfo constructor)
    {
        _constructor = constructor;

        // Ldftn only makes a delegate of a method, and does not call it.
        MethodBase[] callees = [.. MethodBodies.Trace(constructor, followsAll: true)
            .Where(step => step.Code != ILOpCode.Ldftn).Select(step => step.Operand).OfType<MethodBase>().Distinct()];
        _asserts = Array.Exists(callees, callee => callee.Name is nameof(Debug.Assert) or nameof(Debug.Fail)
            && (callee.DeclaringType == typeof(Debug) || callee.DeclaringType == typeof(Trace)));

        // Besides Exit and FailFast, a recursive call is dangerous if the constructor gets zeros. The recursion may end
        // only for valid arguments, and a stack overflow cannot be caught.
        bool getsZeros = Array.Exists(constructor.GetParameters(), parameter => !parameter.HasDefaultValue);
        MayEndProcess = Array.Exists(callees, callee => callee.DeclaringType == typeof(Environment)
            ? callee.Name is nameof(Environment.FailFast) or nameof(Environment.Exit)
            : getsZeros && (callee == constructor || IsRecursiveProgramMethod(callee)));
    }

    /// <summary>Whether the constructor must not run merely to show its initial values.</summary>
    public bool MayEndProcess { get; }

    /// <summary>Runs the constructor. An assertion that fails throws, like any other check of an argument.</summary>
    public void Invoke(object target, object?[] arguments)
    {
        if (_asserts)
            AssertionListener.Install();

        bool wasConstructing = _isConstructing;
        _isConstructing = true;
        try
        {
            _constructor.Invoke(target, arguments);
        }
        finally
        {
            _isConstructing = wasConstructing;
        }
    }

    private static bool IsRecursiveProgramMethod(MethodBase callee) => callee.DeclaringType?.IsFramework() == false
        && MethodBodies.OperandsOf(callee).Exists(step => step.Operand == callee);

    /// <summary>
    /// Runs before the default listener, which ends the process. It throws for an assertion within a guarded
    /// constructor, and leaves all others to the default listener.
    /// </summary>
    private sealed class AssertionListener : TraceListener
    {
        private static readonly AssertionListener Instance = new();

        public override bool IsThreadSafe => true;

        public static void Install()
        {
            lock (Instance)
            {
                if (Trace.Listeners.IndexOf(Instance) == 0)
                    return;

                Trace.Listeners.Remove(Instance);
                Trace.Listeners.Insert(0, Instance);
            }
        }

        public override void Fail(string? message, string? detailMessage)
        {
            if (_isConstructing)
                throw new InvalidOperationException($"An assertion has failed: {message}");
        }

        public override void Write(string? message)
        {
            // Only assertions matter.
        }

        public override void WriteLine(string? message)
        {
            // Only assertions matter.
        }
    }
}
