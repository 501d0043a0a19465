using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// Lua's allocator under a <see cref="WorkMeter"/>. It decides which blocks belong to the running script, and reports
/// those to the meter, which counts them and may refuse them.
/// </summary>
/// <remarks>
/// All scripts share one heap, so each block ends with its "owner": the number of the script that allocated it. All
/// nodes must count the same blocks. Short strings and call frames (CallInfo) are therefore left out, because Lua may
/// reuse those of earlier scripts.
/// </remarks>
internal sealed unsafe class MeteredAllocator : IDisposable
{
    // A block's owner is the number of a script, which is positive, or one of these two values, which count for no
    // script. A script that resizes an Uncounted block becomes its owner, whereas OwnedByState never changes.
    private const long OwnedByState = 0;
    private const long Uncounted = -1;
    private const int OwnerSize = sizeof(long);

    private readonly LuaHeap _heap;
    private readonly WorkMeter _meter;
    private GCHandle<MeteredAllocator> _self;

    // OwnedByState between scripts, Uncounted from BeginArguments, and the script's number from BeginRun to EndRun.
    private long _newBlockOwner;
    private long _scriptNumber; // of the running or last script

    public MeteredAllocator(LuaHeap heap, WorkMeter meter)
    {
        _heap = heap;
        _meter = meter;
        _self = new GCHandle<MeteredAllocator>(this);
    }

    /// <summary>The allocator function (lua_Alloc).</summary>
    public static delegate* unmanaged[Cdecl]<nint, nint, nuint, nuint, nint> Function => &Allocate;

    /// <summary>The function's user data pointer.</summary>
    public nint Data => GCHandle<MeteredAllocator>.ToIntPtr(_self);

    /// <summary>Call before the arguments of a script are pushed.</summary>
    public void BeginArguments() => _newBlockOwner = Uncounted;

    public void BeginRun()
    {
        // Without BeginArguments, this is setup code, whose blocks belong to the state.
        if (_newBlockOwner != OwnedByState)
            _newBlockOwner = ++_scriptNumber;
    }

    public void EndRun() => _newBlockOwner = OwnedByState;

    /// <summary>Whether the running script owns this string's block.</summary>
    public bool IsOwnString(LuaSlot text)
    {
        int blockSize = sizeof(LuaText) + text.Text.Length + 1; // with the terminating zero
        return OwnerOf((nint)text.Bits, (nuint)blockSize) == _scriptNumber;
    }

    public void Dispose() => _self.Dispose();

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static bool IsScript(long owner) => owner > 0;

    private static ref long OwnerOf(nint block, nuint size) => ref *(long*)(block + (nint)size);

    [UnmanagedCallersOnly(CallConvs = [typeof(CallConvCdecl)])]
    private static nint Allocate(nint data, nint block, nuint oldSize, nuint newSize)
    {
        MeteredAllocator self = GCHandle<MeteredAllocator>.FromIntPtr(data).Target;

        // For a new block, Lua passes the object's type tag in place of the old size.
        if (newSize > 0)
            return block == 0 ? self.AllocateNew(kind: oldSize, newSize) : self.Resize(block, oldSize, newSize);
        if (block != 0)
            self.Free(block, oldSize);
        return 0;
    }

    private nint AllocateNew(nuint kind, nuint size)
    {
        bool isShortString = kind == LuaHeap.String && size <= LuaHeap.MaxShortStringSize;
        bool isCallInfo = kind == 0 && size == (nuint)sizeof(LuaCall); // kind 0: the block is no Lua object
        long owner = isShortString || isCallInfo || _meter.IsCompiling ? Uncounted : _newBlockOwner;
        if (IsScript(owner) && !_meter.TryCountBlock(resizedBlock: 0, size, growth: (long)size))
            return 0;
        if (IsScript(owner) && kind == LuaHeap.String)
            _meter.OnNewString(size);
        nint block = _heap.Allocate(kind, size + OwnerSize);
        if (block != 0)
            OwnerOf(block, size) = owner;
        return block;
    }

    private nint Resize(nint block, nuint oldSize, nuint newSize)
    {
        long oldOwner = OwnerOf(block, oldSize);
        long resizer = _meter.IsCompiling ? Uncounted : _newBlockOwner;
        long owner = oldOwner == OwnedByState ? OwnedByState : resizer;
        if (IsScript(_newBlockOwner) && newSize > oldSize)
            _meter.ChargeIfStack(block, newSize);
        long alreadyCounted = oldOwner == owner ? (long)oldSize : 0;
        if (IsScript(owner) && !_meter.TryCountBlock(block, newSize, growth: (long)newSize - alreadyCounted))
            return 0;
        UncountIfOwn(oldOwner, oldSize); // TryCountBlock adds the whole new size, and not the growth
        block = _heap.Resize(block, oldSize + OwnerSize, newSize + OwnerSize);
        OwnerOf(block, newSize) = owner;
        return block;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void Free(nint block, nuint size)
    {
        if (IsScript(_newBlockOwner))
            UncountIfOwn(OwnerOf(block, size), size);
        _heap.Free(block, size + OwnerSize);
    }

    private void UncountIfOwn(long owner, nuint size)
    {
        if (owner == _scriptNumber && owner != OwnedByState)
            _meter.UncountBlock(size);
    }
}
