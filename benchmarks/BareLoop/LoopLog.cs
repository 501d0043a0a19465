using System.ComponentModel;
using Microsoft.Win32.SafeHandles;

namespace Benchmarks.BareLoop;

/// <summary>A preallocated file written as a ring, which makes a sync as cheap as possible.</summary>
internal sealed class LoopLog : IDisposable
{
    private const int Length = 256 << 20;

    private readonly SafeFileHandle _file;
    private long _position;

    public LoopLog(string path)
    {
        _file = File.OpenHandle(path, FileMode.Create, FileAccess.ReadWrite);
        byte[] zeros = new byte[1 << 20];
        for (long at = 0; at < Length; at += zeros.Length)
            RandomAccess.Write(_file, zeros, at);
        Sync();
    }

    public void Write(ReadOnlySpan<byte> entries)
    {
        if (_position + entries.Length > Length)
            _position = 0;
        RandomAccess.Write(_file, entries, _position);
        _position += entries.Length;
    }

    public void Sync()
    {
        if (LinuxCalls.Sync((int)_file.DangerousGetHandle()) != 0)
            throw new Win32Exception();
    }

    public void Dispose() => _file.Dispose();
}
