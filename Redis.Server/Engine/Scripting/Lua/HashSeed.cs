using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// Sets the string hash seed of a new Lua state to 0. Lua 5.4 derives the seed from addresses and the clock, so the
/// order of pairs(), and therefore a script's writes, would differ between replicas. With seed 0, strings shorter than
/// 32 bytes hash as in Lua 5.1, so the key order also matches Redis.
/// </summary>
/// <remarks>
/// The C API cannot set the seed, so this class writes to Lua's internal structures (lstate.h and lobject.h of Lua 5.4,
/// 64-bit). Before it changes anything, it verifies the layout against known values: the allocator pointer and the hash
/// of every interned string.
/// </remarks>
internal static unsafe class HashSeed
{
    /// <summary>The offset of l_G in lua_State, after next, tt, marked, status, allowhook, nci and top.</summary>
    private const int GlobalStateOffset = 24;

    [StructLayout(LayoutKind.Sequential)]
    private struct GlobalState
    {
        public nint Allocate;
        public nint AllocateData;
        public nint TotalBytes;
        public nint Debt;
        public nint Estimate;
        public nint LastAtomic;
        public LuaString** Buckets;
        public int StringCount;
        public int BucketCount;
        public fixed long RegistryAndNil[4];
        public uint Seed;
    }

    [StructLayout(LayoutKind.Sequential)]
    private struct LuaString
    {
        public nint NextObject;
        public byte Type;
        public byte Mark;
        public byte Extra;
        public byte Length;
        public uint Hash;
        public LuaString* NextInBucket;
    }

    /// <summary>Sets the seed and rehashes the interned strings. Call before creating any other string.</summary>
    /// <exception cref="PlatformNotSupportedException">The state does not have the expected layout.</exception>
    public static void SetToZero(nint state, nint allocate, nint allocateData)
    {
        GlobalState* global = *(GlobalState**)(state + GlobalStateOffset);

        // Sanity checks of the layout. A new state has interned only a few dozen strings, such as the reserved words.
        if (sizeof(nint) != 8 || global == null)
            throw Unexpected();
        bool hasAllocator = global->Allocate == allocate && global->AllocateData == allocateData;
        if (!hasAllocator || !int.IsPow2(global->BucketCount) || global->StringCount is < 20 or > 1000)
            throw Unexpected();

        List<nint> strings = Collect(global);
        if (strings.Count != global->StringCount)
            throw Unexpected();
        new Span<nint>(global->Buckets, global->BucketCount).Clear();
        global->Seed = 0;
        foreach (nint address in strings)
        {
            LuaString* text = (LuaString*)address;
            text->Hash = Hash(text, 0);
            LuaString** bucket = &global->Buckets[text->Hash & (uint)(global->BucketCount - 1)];
            text->NextInBucket = *bucket;
            *bucket = text;
        }
    }

    /// <summary>Lists the interned strings, and verifies the hash and bucket of each.</summary>
    private static List<nint> Collect(GlobalState* global)
    {
        List<nint> strings = [];
        for (int i = 0; i < global->BucketCount; i++)
        {
            for (LuaString* text = global->Buckets[i]; text != null; text = text->NextInBucket)
            {
                if (text->Hash != Hash(text, global->Seed) || (text->Hash & (uint)(global->BucketCount - 1)) != (uint)i)
                    throw Unexpected();
                strings.Add((nint)text);
            }
        }

        return strings;
    }

    private static uint Hash(LuaString* text, uint seed) => Hash(new ReadOnlySpan<byte>(text + 1, text->Length), seed);

    /// <summary>Computes a string's hash as luaS_hash does.</summary>
    public static uint Hash(ReadOnlySpan<byte> bytes, uint seed)
    {
        uint hash = seed ^ (uint)bytes.Length;
        for (int i = bytes.Length; i > 0; i--)
            hash ^= (hash << 5) + (hash >> 2) + bytes[i - 1];
        return hash;
    }

    public static PlatformNotSupportedException Unexpected() =>
        new("The native Lua library is not the one that comes with this server: scripts cannot be run the same on every node.");
}
