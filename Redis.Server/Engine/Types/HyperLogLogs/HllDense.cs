using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics;

namespace Redis.Server.Engine.Types;

/// <summary>
/// Dense registers of a HyperLogLog: 6 bits each, from the least significant bit of the first byte on.
/// </summary>
internal static class HllDense
{
    public const int BitsPerRegister = 6;

    private const int Mask = (1 << BitsPerRegister) - 1;

    // A vector holds 16 registers of one byte each. Packed, they fill only 12 of the 16 bytes that are loaded or
    // stored, so the last registers are always left to the scalar loop.
    private const int VectorBytes = 16;
    private const int PackedBytes = 12;

    public static byte Get(ReadOnlySpan<byte> registers, int index)
    {
        int at = index * BitsPerRegister / 8;
        int shift = index * BitsPerRegister & 7;
        int bits = registers[at] >> shift;
        if (shift > 8 - BitsPerRegister)
            bits |= registers[at + 1] << (8 - shift);

        return (byte)(bits & Mask);
    }

    public static void Set(Span<byte> registers, int index, byte value)
    {
        int at = index * BitsPerRegister / 8;
        int shift = index * BitsPerRegister & 7;
        registers[at] = (byte)((registers[at] & ~(Mask << shift)) | (value << shift));
        if (shift > 8 - BitsPerRegister)
            registers[at + 1] = (byte)((registers[at + 1] & ~(Mask >> (8 - shift))) | (value >> (8 - shift)));
    }

    /// <summary>Raises a register to a value. Returns false if it was already at least that high.</summary>
    public static bool Raise(Span<byte> registers, int index, byte value)
    {
        if (Get(registers, index) >= value)
            return false;

        Set(registers, index, value);
        return true;
    }

    /// <summary>Counts how many registers have each value. Four registers are three bytes.</summary>
    public static void Count(ReadOnlySpan<byte> registers, Span<int> histogram)
    {
        for (; registers.Length >= 3; registers = registers[3..])
        {
            int bits = registers[0] | (registers[1] << 8) | (registers[2] << 16);
            histogram[bits & Mask]++;
            histogram[(bits >> 6) & Mask]++;
            histogram[(bits >> 12) & Mask]++;
            histogram[bits >> 18]++;
        }
    }

    /// <summary>Sets each <paramref name="maxima"/>[i] to the greater of itself and register i.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)] // unoptimized vector code is very slow
    public static void MergeInto(ReadOnlySpan<byte> registers, Span<byte> maxima)
    {
        if (Vector256.IsHardwareAccelerated)
        {
            int count = WideVectorsIn(registers);
            ref byte packed = ref MemoryMarshal.GetReference(registers);
            foreach (ref Vector256<byte> vector in MemoryMarshal.Cast<byte, Vector256<byte>>(maxima)[..count])
            {
                Vector256<byte> halves =
                    Vector256.Create(Vector128.LoadUnsafe(ref packed), Vector128.LoadUnsafe(ref packed, PackedBytes));
                vector = Vector256.Max(vector, Unpack(halves));
                packed = ref Unsafe.Add(ref packed, 2 * PackedBytes);
            }

            registers = registers[(count * 2 * PackedBytes)..];
            maxima = maxima[(count * 2 * VectorBytes)..];
        }

        while (Vector128.IsHardwareAccelerated && registers.Length >= VectorBytes)
        {
            Vector128.Max(Unpack(Vector128.Create(registers)), Vector128.Create<byte>(maxima)).CopyTo(maxima);
            registers = registers[PackedBytes..];
            maxima = maxima[VectorBytes..];
        }

        for (; registers.Length >= 3; registers = registers[3..], maxima = maxima[4..])
        {
            int bits = registers[0] | (registers[1] << 8) | (registers[2] << 16);
            maxima[0] = Math.Max(maxima[0], (byte)(bits & Mask));
            maxima[1] = Math.Max(maxima[1], (byte)((bits >> 6) & Mask));
            maxima[2] = Math.Max(maxima[2], (byte)((bits >> 12) & Mask));
            maxima[3] = Math.Max(maxima[3], (byte)(bits >> 18));
        }
    }

    /// <summary>Sets each register i to <paramref name="values"/>[i], which must be below 64.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)] // unoptimized vector code is very slow
    public static void SetAll(Span<byte> registers, ReadOnlySpan<byte> values)
    {
        if (Vector256.IsHardwareAccelerated)
        {
            int count = WideVectorsIn(registers);
            ref byte packed = ref MemoryMarshal.GetReference(registers);
            foreach (Vector256<byte> vector in MemoryMarshal.Cast<byte, Vector256<byte>>(values)[..count])
            {
                Vector256<byte> halves = Pack(vector);
                halves.GetLower().StoreUnsafe(ref packed);
                halves.GetUpper().StoreUnsafe(ref packed, PackedBytes);
                packed = ref Unsafe.Add(ref packed, 2 * PackedBytes);
            }

            registers = registers[(count * 2 * PackedBytes)..];
            values = values[(count * 2 * VectorBytes)..];
        }

        while (Vector128.IsHardwareAccelerated && registers.Length >= VectorBytes)
        {
            Pack(Vector128.Create(values)).CopyTo(registers);
            registers = registers[PackedBytes..];
            values = values[VectorBytes..];
        }

        for (int i = 0; i < values.Length; i++)
            Set(registers, i, values[i]);
    }

    /// <summary>How many vectors of 32 registers can be loaded or stored without a check of the bounds.</summary>
    private static int WideVectorsIn(ReadOnlySpan<byte> registers) =>
        (registers.Length - (VectorBytes - PackedBytes)) / (2 * PackedBytes);

    /// <summary>Gives each 24 bits a lane of 32, then each 12 bits a half of it, and then each 6 bits a byte.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static Vector128<byte> Unpack(Vector128<byte> packed)
    {
        Vector128<uint> lanes = Vector128.Shuffle(
            packed, Vector128.Create((byte)0, 1, 2, 0, 3, 4, 5, 0, 6, 7, 8, 0, 9, 10, 11, 0)).AsUInt32();
        lanes = (lanes & Vector128.Create(0x0000_0FFFu)) | ((lanes << 4) & Vector128.Create(0x0FFF_0000u));
        lanes = (lanes & Vector128.Create(0x003F_003Fu)) | ((lanes << 2) & Vector128.Create(0x3F00_3F00u));
        return lanes.AsByte();
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static Vector256<byte> Unpack(Vector256<byte> halves)
    {
        Vector256<uint> lanes = Vector256.Shuffle(halves, Vector256.Create(
            (byte)0, 1, 2, 0, 3, 4, 5, 0, 6, 7, 8, 0, 9, 10, 11, 0,
            16, 17, 18, 16, 19, 20, 21, 16, 22, 23, 24, 16, 25, 26, 27, 16)).AsUInt32();
        lanes = (lanes & Vector256.Create(0x0000_0FFFu)) | ((lanes << 4) & Vector256.Create(0x0FFF_0000u));
        lanes = (lanes & Vector256.Create(0x003F_003Fu)) | ((lanes << 2) & Vector256.Create(0x3F00_3F00u));
        return lanes.AsByte();
    }

    /// <summary>Reverses Unpack. The last four bytes of the result have no meaning.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static Vector128<byte> Pack(Vector128<byte> values)
    {
        Vector128<uint> lanes = values.AsUInt32();
        lanes = (lanes & Vector128.Create(0x003F_003Fu)) | ((lanes & Vector128.Create(0x3F00_3F00u)) >> 2);
        lanes = (lanes & Vector128.Create(0x0000_0FFFu)) | ((lanes & Vector128.Create(0x0FFF_0000u)) >> 4);
        return Vector128.Shuffle(
            lanes.AsByte(), Vector128.Create((byte)0, 1, 2, 4, 5, 6, 8, 9, 10, 12, 13, 14, 0, 0, 0, 0));
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static Vector256<byte> Pack(Vector256<byte> values)
    {
        Vector256<uint> lanes = values.AsUInt32();
        lanes = (lanes & Vector256.Create(0x003F_003Fu)) | ((lanes & Vector256.Create(0x3F00_3F00u)) >> 2);
        lanes = (lanes & Vector256.Create(0x0000_0FFFu)) | ((lanes & Vector256.Create(0x0FFF_0000u)) >> 4);
        return Vector256.Shuffle(lanes.AsByte(), Vector256.Create(
            (byte)0, 1, 2, 4, 5, 6, 8, 9, 10, 12, 13, 14, 0, 0, 0, 0,
            16, 17, 18, 20, 21, 22, 24, 25, 26, 28, 29, 30, 16, 16, 16, 16));
    }
}
