using System.ComponentModel;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Benchmarks.BareLoop;

/// <summary>Reports which file descriptors are readable.</summary>
internal sealed class Poll
{
    private const int Most = 512;

    // epoll_event is packed on x86-64 alone.
    private static readonly bool IsPacked = RuntimeInformation.ProcessArchitecture == Architecture.X64;

    private readonly int _poll = LinuxCalls.CreatePoll(0);
    private readonly LinuxCalls.PackedEvent[] _packed = GC.AllocateArray<LinuxCalls.PackedEvent>(Most, pinned: true);
    private readonly LinuxCalls.PaddedEvent[] _padded = GC.AllocateArray<LinuxCalls.PaddedEvent>(Most, pinned: true);

    public void Add(int file) => Control(LinuxCalls.Add, file);

    public void Remove(int file) => Control(LinuxCalls.Remove, file);

    /// <summary>Waits until a file is ready, and returns the number of ready files.</summary>
    public int Wait() => IsPacked
        ? LinuxCalls.Wait(_poll, ref Unsafe.As<LinuxCalls.PackedEvent, byte>(ref _packed[0]), Most, -1)
        : LinuxCalls.Wait(_poll, ref Unsafe.As<LinuxCalls.PaddedEvent, byte>(ref _padded[0]), Most, -1);

    public int Ready(int position) => IsPacked ? _packed[position].File : _padded[position].File;

    private void Control(int operation, int file)
    {
        LinuxCalls.PackedEvent packed = new() { Events = LinuxCalls.Readable, File = file };
        LinuxCalls.PaddedEvent padded = new() { Events = LinuxCalls.Readable, File = file };
        ref byte what = ref IsPacked
            ? ref Unsafe.As<LinuxCalls.PackedEvent, byte>(ref packed)
            : ref Unsafe.As<LinuxCalls.PaddedEvent, byte>(ref padded);
        if (LinuxCalls.Control(_poll, operation, file, ref what) != 0)
            throw new Win32Exception();
    }
}
