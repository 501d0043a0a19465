using System.Runtime.InteropServices;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Disk;

/// <summary>Any process can receive signals, and a system call that one interrupts has not failed.</summary>
[TestFixture]
internal sealed class InterruptedCallTests
{
    private const int Interrupted = 4;
    private const int InputOutput = 5;

    [Test]
    public void ACallThatASignalInterrupts_IsRetried()
    {
        Queue<int> errors = new([Interrupted, Interrupted, 0]);
        Assert.That(LibC.Uninterrupted(Fail, errors), Is.EqualTo((nint)0));
        Assert.That(errors, Is.Empty);
    }

    [Test]
    public void AnyOtherError_IsNotRetried()
    {
        Queue<int> errors = new([Interrupted, InputOutput, 0]);
        Assert.That(LibC.Uninterrupted(Fail, errors), Is.EqualTo((nint)(-1)));
        Assert.That(Marshal.GetLastPInvokeError(), Is.EqualTo(InputOutput));
        Assert.That(errors, Has.Count.EqualTo(1), "fdatasync may answer well the second time although pages were lost");
    }

    private static nint Fail(Queue<int> errors)
    {
        int error = errors.Dequeue();
        Marshal.SetLastPInvokeError(error);
        return error == 0 ? 0 : -1;
    }
}
