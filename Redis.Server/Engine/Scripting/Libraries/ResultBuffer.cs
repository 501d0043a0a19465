using System.Runtime.CompilerServices;
using Redis.Server.Engine.Scripting.Lua;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>
/// A buffer in which a managed function builds a string for Lua. Its length is limited by
/// <see cref="LuaMachine.MaxResultLength"/>.
/// </summary>
internal sealed class ResultBuffer(LuaMachine machine)
{
    private const int InitialSize = 256;
    private const int MaxRetainedSize = 64 * 1024;

    private byte[] _buffer = [];

    // The length beyond which Write calls Grow, which checks the limit.
    private int _capacity;

    public int Length { get; private set; }

    public ReadOnlySpan<byte> Written => _buffer.AsSpan(0, Length);

    /// <summary>Empties the buffer, and returns it to the pool if it has grown large.</summary>
    public void Clear()
    {
        Length = 0;
        if (_buffer.Length > MaxRetainedSize)
        {
            BufferPool.Return(_buffer);
            _buffer = [];
            _capacity = 0;
        }
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public void Write(ReadOnlySpan<byte> bytes)
    {
        if (bytes.Length > _capacity - Length)
            Grow((long)Length + bytes.Length);

        bytes.CopyTo(_buffer.AsSpan(Length));
        Length += bytes.Length;
    }

    /// <summary>
    /// Pushes the contents as a Lua string and clears the buffer. Throws a LuaErrorException if the string is too long
    /// (CheckResult), or does not fit into the script's memory (Reserve).
    /// </summary>
    public void MoveTo(LuaThread lua)
    {
        machine.CheckResult(Length);
        machine.Reserve(Length);
        lua.Push(Written);
        Clear();
    }

    private void Grow(long length)
    {
        machine.CheckResult(length);
        long doubled = Math.Max(_buffer.Length * 2L, InitialSize);
        long wanted = Math.Max(length, doubled);
        byte[] larger = BufferPool.Rent((int)Math.Min(wanted, Array.MaxLength));
        Written.CopyTo(larger);
        if (_buffer.Length > 0)
            BufferPool.Return(_buffer);

        _buffer = larger;
        _capacity = machine.UncheckedLength(larger.Length);
    }
}
